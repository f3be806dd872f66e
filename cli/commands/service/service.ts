import { type AddCommands, addCalledCommands, type CommandPart } from '../../command-parts.ts';

const PARTS: readonly CommandPart[] = [
  { names: ['create'], load: async () => (await import('./create.ts')).addCreate },
  { names: ['ls', 'list'], load: async () => (await import('./list.ts')).addList },
  {
    names: ['ps', 'inspect', 'rm', 'remove'],
    load: async () => (await import('./inspect.ts')).addReadCommands,
  },
  { names: ['update', 'scale', 'rollback'], load: async () => (await import('./update.ts')).addUpdates },
  { names: ['move'], load: async () => (await import('../volume/move.ts')).addMoveService },
  { names: ['rebalance'], load: async () => (await import('./update.ts')).addRebalance },
  { names: ['promote', 'abort'], load: async () => (await import('./update.ts')).addReleases },
  { names: ['maintenance'], load: async () => (await import('./update.ts')).addMaintenance },
  {
    names: ['runs', 'run-now', 'suspend', 'resume'],
    load: async () => (await import('./runs.ts')).addRuns,
  },
  { names: ['plan'], load: async () => (await import('./plan.ts')).addPlans },
  { names: ['history'], load: async () => (await import('./inspect.ts')).addHistory },
  { names: ['diff'], load: async () => (await import('./update.ts')).addDiff },
  { names: ['logs'], load: async () => (await import('./logs.ts')).addLogs },
];

export const addService: AddCommands = async (program, context, words) => {
  const service = program.command('service').description('Manage services').enablePositionalOptions();
  await addCalledCommands(PARTS, service, context, words);
};
