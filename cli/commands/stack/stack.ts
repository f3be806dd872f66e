import { type AddCommands, addCalledCommands, type CommandPart } from '../../command-parts.ts';

const PARTS: readonly CommandPart[] = [
  { names: ['deploy', 'up'], load: async () => (await import('./deploy.ts')).addDeploy },
  { names: ['diff'], load: async () => (await import('./deploy.ts')).addDiff },
  {
    names: ['ls', 'list', 'ps', 'services'],
    load: async () => (await import('./inspect.ts')).addReadCommands,
  },
  { names: ['wait', 'logs'], load: async () => (await import('./wait.ts')).addFollowing },
  { names: ['history', 'rollback'], load: async () => (await import('./history.ts')).addHistory },
  { names: ['rm', 'remove', 'down'], load: async () => (await import('./remove.ts')).addRemove },
  { names: ['limit'], load: async () => (await import('./limit.ts')).addLimit },
  { names: ['config'], load: async () => (await import('./deploy.ts')).addConfig },
];

export const addStack: AddCommands = (program, context, words) => {
  const stack = program.command('stack').description('Manage Swarm stacks');
  return addCalledCommands(PARTS, stack, context, words);
};
