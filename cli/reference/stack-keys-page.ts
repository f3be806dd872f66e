import { ownEntry } from '../../lib/same-data.ts';
import { flagNameOf, type Setting } from '../../lib/settings/setting.ts';
import { SECTIONS, SETTINGS, settingsBelow } from '../../lib/settings/table.ts';
import { TOP_LEVEL_SCHEMAS } from '../../stack/compose/load-file.ts';
import type { Schema } from '../../stack/compose/schema.ts';
import { SERVICE_FIELDS, service } from '../../stack/compose/service-schema.ts';
import { UNSUPPORTED_KEYS as IGNORED_IN_BUILDS } from '../../stack/desired/build.ts';
import { OLDER_LIMITS } from '../../stack/desired/deploy-keys.ts';
import { UNSUPPORTED_KEYS as IGNORED_IN_NETWORKS } from '../../stack/desired/joined-networks.ts';
import { NOT_IN_SWARM } from '../../stack/desired/service.ts';
import { BACKUP_KEYS } from '../../stack/read-stack.ts';
import {
  BACKUP_NOTES,
  BUILD_NOTES,
  EXTENSION_PAGES,
  FILE_NOTES,
  IGNORED_NOTES,
  NETWORK_NOTES,
  type Notes,
  SECRET_NOTES,
  SERVICE_NOTES,
  VOLUME_NOTES,
} from './stack-key-notes.ts';

const INTRODUCTION = `# Keys of stack files

<!-- Written by \`npm run docs\`, from lib/settings/ and cli/reference/stack-key-notes.ts. -->

This page lists the keys that \`skep stack deploy\` reads; [stacks.md](../run/stacks.md) explains how to use the files, and [compose.md](../run/compose.md) what differs on one node. A dot stands for a nested key. The flags are those of \`skep service create\`; \`skep service update\` has most of them too, for lists with the endings \`-add\` and \`-rm\`. \`--image\` and \`--args\` are only flags of an update.

Skep refuses a key that it does not know, and one of its own \`x-\` keys in the wrong place. It ignores the \`x-\` keys of other tools.
`;

const code = (text: string) => `\`${text}\``;

function table(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |\n`;
  return [line(titles), `|${'---|'.repeat(titles.length)}\n`, ...rows.map(line)].join('');
}

/** Returns the innermost keys of a schema, and outer ones that are explained as a whole. */
function keysOf(
  schema: Schema | undefined,
  isExplained: (key: string) => boolean,
  prefix = '',
): readonly string[] {
  return Object.entries(schema?.keys ?? {}).flatMap(([name, inner]) => {
    const key = `${prefix}${name}`;
    return isExplained(key) || inner.keys === undefined ? [key] : keysOf(inner, isExplained, `${key}.`);
  });
}

function requireExplained(keys: readonly string[], isExplained: (key: string) => boolean): void {
  const missing = keys.filter((key) => !isExplained(key));
  if (missing.length > 0) throw new Error(`cli/reference/stack-key-notes.ts lacks ${missing.join(', ')}`);
}

/** Returns the table of a schema, or of a list of keys. Throws if a key has no note, or a note has no key. */
function notesTable(source: Schema | readonly string[] | undefined, notes: Notes): string {
  const isExplained = (key: string) => Object.hasOwn(notes, key);
  const keys: readonly string[] = Array.isArray(source) ? source : keysOf(source as Schema, isExplained);
  requireExplained(keys, isExplained);
  const unknown = Object.keys(notes).filter((key) => !keys.includes(key));
  if (unknown.length > 0) throw new Error(`stack files have no key ${unknown.join(', ')}`);
  return table(
    ['key', 'meaning'],
    Object.entries(notes).map(([key, note]) => [code(key), note]),
  );
}

function flagCell(setting: Setting): string {
  return setting.flag === undefined ? '' : code(`--${flagNameOf(setting)}`);
}

function meaningOf({ note, help = '', input }: Setting): string {
  return note ?? (input?.type === 'list' ? `Each item is a ${help}` : help);
}

function composeKeys(): string {
  const rows = SETTINGS.filter(
    ({ key, yaml }) => key !== undefined && (yaml === undefined || !key.includes('.')),
  ).map((setting) => [code(setting.key ?? ''), flagCell(setting), meaningOf(setting)]);
  const older = Object.entries(OLDER_LIMITS).map(([key, [, instead]]) => [
    code(key),
    '',
    `Like ${code(['deploy', 'resources', ...instead].join('.'))}, which takes precedence`,
  ]);
  const others = Object.entries(SERVICE_NOTES).map(([key, note]) => [code(key), '', note]);
  const sorted = [...rows, ...older, ...others].sort(([left = ''], [right = '']) =>
    left.slice(0, -1) < right.slice(0, -1) ? -1 : 1,
  );
  return table(['key', 'flag', 'meaning'], sorted);
}

function extension([key, page]: readonly [string, string]): string {
  const settings = settingsBelow(key);
  const rows = settings.map(([name, setting]) => [
    code(name),
    setting.yaml ?? '',
    flagCell(setting),
    meaningOf(setting),
  ]);
  const short =
    key === 'deploy.x-autoscale'
      ? ''
      : ` The value of ${code(settings[0]?.[0] ?? '')} alone can replace the mapping.`;
  const link = `[${page.replace(/^.*\//, '')}](${page})`;
  return `### ${key}\n\nSee ${link}.${short}\n\n${table(['key', 'type', 'flag', 'meaning'], rows)}`;
}

const IGNORED: Notes = {
  ...Object.fromEntries(Object.entries(NOT_IN_SWARM).filter(([, help]) => help !== '')),
  ...IGNORED_NOTES,
};

function ignoredKeys(): string {
  const rows = Object.entries(IGNORED).map(([key, help]) => [code(key), help]);
  const inNetworks = `So are these keys below a network of a service: ${IGNORED_IN_NETWORKS.map(code).join(', ')}.`;
  return `These keys of a service are ignored with a warning:\n\n${table(['key', 'advice'], rows)}\n${inNetworks}\n`;
}

function flagsWithoutKeys(): string {
  const flags = SECTIONS.flatMap(({ settings }) => settings)
    .filter(
      ({ flag, key, path }) =>
        flag !== undefined && key === undefined && !['name', 'task.forceUpdate'].includes(path),
    )
    .map(flagCell);
  return `These settings have only a flag: ${flags.join(', ')}.\n\nA deploy keeps them, except for the permission to take a domain.\n`;
}

/** Returns the page docs/reference/stack-keys.md. Throws for a key of the schema that it would not explain. */
export function stackKeysPage(): string {
  const isExplained = (key: string) =>
    SETTINGS.some((setting) => setting.key === key) ||
    [SERVICE_NOTES, OLDER_LIMITS, IGNORED].some((keys) => Object.hasOwn(keys, key));
  requireExplained(keysOf(service, isExplained), isExplained);
  const ignoredInBuilds = Object.entries(IGNORED_IN_BUILDS).map(([key, help]) => [
    key,
    `Ignored with a warning: ${help}`,
  ]);
  const { file, network, volume, secret } = TOP_LEVEL_SCHEMAS;
  return [
    INTRODUCTION,
    `## Top level\n\n${notesTable(file, FILE_NOTES)}`,
    `## Services\n\n${composeKeys()}`,
    ...Object.entries(EXTENSION_PAGES).map(extension),
    `### build\n\nThe folder alone can replace the mapping.\n\n${notesTable(ownEntry(SERVICE_FIELDS, 'build'), { ...BUILD_NOTES, ...Object.fromEntries(ignoredInBuilds) })}`,
    `### Ignored keys\n\n${ignoredKeys()}`,
    `### Settings without a key\n\n${flagsWithoutKeys()}`,
    `## Networks\n\n${notesTable(network, NETWORK_NOTES)}`,
    `## Volumes\n\n${notesTable(volume, VOLUME_NOTES)}`,
    `### x-backup\n\n${notesTable(BACKUP_KEYS, BACKUP_NOTES)}`,
    `## Secrets and configs\n\n${notesTable(secret, SECRET_NOTES)}`,
  ].join('\n');
}
