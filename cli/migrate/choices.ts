// The flags that all commands of a migration share. They are saved, so that each is typed once.

import { mkdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { failedPrecondition, notFound, systemCodeOf, UsageError } from '../../lib/errors.ts';
import { replaceFile } from '../../platform/files.ts';
import { addListOption } from '../commands/options.ts';
import { type Flags, listFlag, refuseValue, textFlag } from '../flag-values.ts';
import { type Environment, savedClustersPath } from '../remote/saved-clusters.ts';
import { parseSshTarget } from '../remote/ssh.ts';
import type { SkepCommand } from '../usage.ts';
import type { Choices, Facts } from './core/facts.ts';

const NONE = { servers: [], nodes: {}, volumes: {}, without: [], temporary: [] };

function pathOf(environment: Environment): string {
  return join(dirname(savedClustersPath(environment)), 'migration.json');
}

export function addAccessOptions(command: SkepCommand): void {
  command
    .option('--from <address>', "A manager of Docker's swarm, as ssh://USER@HOST; forgets the saved flags")
    .option('--sudo-password-stdin', 'Read the password for sudo from standard input');
  addListOption(
    command,
    '--server <user@host>',
    'A node of Docker or Skep that SSH does not reach at its advertised address',
  );
}

export function addChoiceOptions(command: SkepCommand): void {
  addAccessOptions(command);
  addListOption(
    command,
    '--node <old=new>',
    'The node of Skep that takes over from one of Docker (default that on its server, or with its name)',
  );
  addListOption(
    command,
    '--volume <name=node>',
    'The node of Docker with the data of a volume that no task uses',
  );
  addListOption(command, '--without <service>', 'Leave a service in Docker');
  addListOption(command, '--temporary <service>', 'Do not keep the anonymous volumes of a service');
}

function pairsOf(flags: Flags, key: string, form: string): Record<string, string> {
  const pairs = listFlag(flags, key).map((text) => {
    const [, name, value] = /^([^=]+)=([^=]+)$/.exec(text) ?? [];
    if (name === undefined || value === undefined) throw refuseValue(key, text)('', `use ${form}`);
    return [name, value];
  });
  return Object.fromEntries(pairs);
}

async function readSaved(environment: Environment): Promise<Choices> {
  const help = 'name a manager with --from ssh://USER@HOST';
  try {
    const saved = JSON.parse((await readFile(pathOf(environment), 'utf8')).trim());
    return { ...NONE, ...saved, from: parseSshTarget(saved.from).text };
  } catch (cause) {
    if (systemCodeOf(cause) === 'ENOENT') throw new UsageError("Docker's swarm is not known yet", help);
    throw failedPrecondition(`cannot read ${pathOf(environment)}`, { cause, help });
  }
}

export async function readChoices(environment: Environment, flags: Flags): Promise<Choices> {
  const from = textFlag(flags, 'from');
  const saved =
    from === undefined ? await readSaved(environment) : { ...NONE, from: parseSshTarget(from).text };
  const both = (old: readonly string[], key: string) => [...new Set([...old, ...listFlag(flags, key)])];
  return {
    from: saved.from,
    servers: both(saved.servers, 'server').map((text) => parseSshTarget(text).text),
    nodes: { ...saved.nodes, ...pairsOf(flags, 'node', 'OLD=NEW') },
    volumes: { ...saved.volumes, ...pairsOf(flags, 'volume', 'NAME=NODE') },
    without: both(saved.without, 'without'),
    temporary: both(saved.temporary, 'temporary'),
  };
}

/** Throws if a flag names something that Docker lacks, because it would be without effect. */
export function requireKnownNames({ services, nodes, hosts }: Facts, flags: Flags): void {
  const check = (kind: string, names: readonly string[], known: readonly (string | undefined)[]) => {
    const unknown = names.find((name) => !known.includes(name));
    if (unknown !== undefined)
      throw notFound(`Docker has no ${kind} ${unknown}`, { help: 'skep migrate plan lists what it has' });
  };
  const volumes = pairsOf(flags, 'volume', '');
  check(
    'service',
    [...listFlag(flags, 'without'), ...listFlag(flags, 'temporary')],
    services.map(({ Spec }) => Spec.Name),
  );
  check(
    'node',
    [...Object.keys(pairsOf(flags, 'node', '')), ...Object.values(volumes)],
    nodes.map(({ Description }) => Description.Hostname),
  );
  check(
    'volume',
    Object.keys(volumes),
    [...hosts.values()].flatMap((host) => host.volumes.map(({ Name }) => Name)),
  );
}

export async function saveChoices(environment: Environment, choices: Choices): Promise<void> {
  await mkdir(dirname(pathOf(environment)), { recursive: true });
  await replaceFile(pathOf(environment), `${JSON.stringify(choices, undefined, 2)}\n`);
}
