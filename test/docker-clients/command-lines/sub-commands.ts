import type { Line, Restart } from './line.ts';

/** The subcommands by kind of object, from the reference of docker's command line. */
export const SUB_COMMANDS: Readonly<Record<string, string>> = {
  swarm: 'ca init join join-token leave unlock unlock-key update',
  node: 'demote inspect ls promote ps rm update',
  service: 'create inspect logs ls ps rm rollback scale update',
  stack: 'config deploy ls ps rm services',
  secret: 'create inspect ls rm',
  config: 'create inspect ls rm',
  network: 'connect create disconnect inspect ls prune rm',
  volume: 'create inspect ls prune rm update',
  image: 'build history import inspect load ls prune pull push rm save tag',
  container:
    'attach commit cp create diff exec export inspect kill logs ls pause port prune rename restart rm run start stats stop top unpause update wait',
  system: 'df events info prune',
};

/** Returns the subcommands of a kind that a client runs, with success or with a suggested alternative. */
export function testedBy(
  steps: readonly (Line | Restart)[],
  kind: string,
  client?: string,
): readonly string[] {
  const tried = steps.flatMap((step) => {
    if ('restart' in step) return [];
    const [, line, , { code = 0, instead = false, unsupportedBy } = {}] = step;
    if ((code !== 0 && !instead) || (client !== undefined && client === unsupportedBy)) return [];
    return [...line.matchAll(/\bdocker ([a-z]+) ([a-z][a-z-]*)/g)].flatMap(([, of, name = '']) =>
      of === kind ? [name] : [],
    );
  });
  return [...new Set(tried)].sort();
}
