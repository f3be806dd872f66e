import { type AddCommands, addCalledCommands, type CommandPart } from '../../command-parts.ts';

const PARTS: readonly CommandPart[] = [
  { names: ['init'], load: async () => (await import('./init.ts')).addInit },
  { names: ['receive'], load: async () => (await import('./receive.ts')).addReceive },
];

export const addGit: AddCommands = (program, context, words) => {
  const git = program.command('git').description('Deploy applications with git push');
  return addCalledCommands(PARTS, git, context, words);
};
