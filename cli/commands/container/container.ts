import { addCalledCommands, type CommandPart } from '../../command-parts.ts';

/** Commands that exist both at the top level and below `container`, as in Docker. */
const SHARED_PARTS: readonly CommandPart[] = [
  { names: ['run'], load: async () => (await import('./run.ts')).addRun },
  { names: ['create'], load: async () => (await import('./create.ts')).addCreate },
  { names: ['start'], load: async () => (await import('./run.ts')).addStart },
  {
    names: ['stop', 'restart', 'kill', 'pause', 'unpause', 'rm', 'remove', 'rename', 'wait'],
    load: async () => (await import('./lifecycle.ts')).addLifecycle,
  },
  { names: ['logs'], load: async () => (await import('./inspect.ts')).addLogs },
  { names: ['exec'], load: async () => (await import('./exec.ts')).addExec },
  { names: ['attach'], load: async () => (await import('./run.ts')).addAttach },
  { names: ['cp'], load: async () => (await import('./copy.ts')).addCopy },
  { names: ['export'], load: async () => (await import('./copy.ts')).addExport },
  { names: ['stats'], load: async () => (await import('./inspect.ts')).addStats },
  {
    names: ['top', 'diff', 'commit', 'inspect', 'port'],
    load: async () => (await import('./inspect.ts')).addReadCommands,
  },
  { names: ['update'], load: async () => (await import('./lifecycle.ts')).addUpdate },
];

const PARTS: readonly CommandPart[] = [
  ...SHARED_PARTS,
  {
    names: ['ls', 'list', 'ps'],
    load: async () => {
      const { addList } = await import('./list.ts');
      return (container, context) => addList(container.command('ls').aliases(['list', 'ps']), context);
    },
  },
  { names: ['prune'], load: async () => (await import('./lifecycle.ts')).addPrune },
];

export const CONTAINER_PARTS: readonly CommandPart[] = [
  ...SHARED_PARTS,
  {
    names: ['ps'],
    load: async () => {
      const { addList } = await import('./list.ts');
      return (program, context) => addList(program.command('ps'), context);
    },
  },
  {
    names: ['container'],
    load: async () => (program, context, words) => {
      const container = program.command('container').description('Manage containers on this node');
      return addCalledCommands(PARTS, container, context, words);
    },
  },
];
