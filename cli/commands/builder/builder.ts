import { type AddCommands, addCalledCommands, type CommandPart } from '../../command-parts.ts';

const BUILD: CommandPart = { names: ['build'], load: async () => (await import('./build.ts')).addBuild };

const PARTS: readonly CommandPart[] = [
  BUILD,
  { names: ['prune'], load: async () => (await import('../image/remove.ts')).addBuilderPrune },
];

const addBuilder: AddCommands = (program, context, words) =>
  addCalledCommands(PARTS, program.command('builder').description('Manage the build cache'), context, words);

export const BUILDER_PARTS: readonly CommandPart[] = [
  BUILD,
  { names: ['builder'], load: async () => addBuilder },
];
