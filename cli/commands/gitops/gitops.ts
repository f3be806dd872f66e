import { type AddCommands, addCalledCommands, type CommandPart } from '../../command-parts.ts';

const PARTS: readonly CommandPart[] = [
  {
    names: ['add', 'ls', 'list', 'diff', 'sync', 'suspend', 'resume', 'rm', 'remove'],
    load: async () => (await import('./repositories.ts')).addRepositories,
  },
  { names: ['compare', 'deploy'], load: async () => (await import('./compare.ts')).addCompare },
];

export const addGitops: AddCommands = (program, context, words) => {
  const gitops = program.command('gitops').description('Let stacks follow git repositories');
  return addCalledCommands(PARTS, gitops, context, words);
};
