import { createReadStream } from 'node:fs';
import type { FileKind } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { MAX_CONFIG_BYTES, MAX_SECRET_BYTES } from '../../../lib/services/file-versions.ts';
import { matchesLabel } from '../../../lib/text/labels.ts';
import { counted } from '../../../lib/text/units.ts';
import type {
  FileFollower,
  FileUser,
  FileVersion,
  StoredFile,
  UpdateFileResponse,
} from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { type Flags, listFlag, parseLabels, textFlag } from '../../flag-values.ts';
import { inspected } from '../../format/inspection/docker-objects.ts';
import {
  agoColumn,
  type Column,
  type FilterTests,
  filterRows,
  formatInspection,
  formatList,
  isTable,
  labelsColumn,
} from '../../format/list.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readUserBytes } from '../../user-file.ts';
import { actOnEach, forEachReference } from '../each.ts';
import {
  addInspectOptions,
  addListCommand,
  addListOption,
  addRefusedOptions,
  type InspectOptions,
  type ListOptions,
} from '../options.ts';

const NO_DRIVERS = {
  driver: 'Skep has no secret drivers; provide the content as a file or on standard input',
  'template-driver': 'only configs can be templates',
};

/** Reads a file, a pipe, or standard input for `-`. */
async function readContent(context: Context, kind: FileKind, path: string): Promise<Uint8Array> {
  const maxBytes = kind === 'secret' ? MAX_SECRET_BYTES : MAX_CONFIG_BYTES;
  const what = `the content of the ${kind}`;
  if (path === '-') return readUserBytes(context.terminal.readInput(), what, maxBytes);
  try {
    return await readUserBytes(createReadStream(path), what, maxBytes);
  } catch (cause) {
    if (cause instanceof SkepError) throw cause;
    throw new SkepError('NOT_FOUND', `cannot read the file ${path}`, { cause });
  }
}

async function create(
  context: Context,
  kind: FileKind,
  name: string,
  path: string,
  flags: Flags,
): Promise<void> {
  const templateDriver = textFlag(flags, 'templateDriver');
  const labels = parseLabels('label', listFlag(flags, 'label'));
  const spec = { name, labels, ...(templateDriver === undefined ? {} : { templateDriver }) };
  const data = await readContent(context, kind, path);
  const { id } = await context.control().createFile({ kind, spec, data });
  context.terminal.writeOut(`${id}\n`);
}

async function update(
  context: Context,
  kind: FileKind,
  reference: string,
  path: string | undefined,
  flags: Flags,
): Promise<void> {
  const addLabels = parseLabels('labelAdd', listFlag(flags, 'labelAdd'));
  const removeLabels = listFlag(flags, 'labelRm');
  const hasLabels = Object.keys(addLabels).length + removeLabels.length > 0;
  if (path === undefined && !hasLabels) {
    throw new UsageError('nothing to update', 'specify a file with the new content, or - for standard input');
  }
  const content = path === undefined ? {} : { data: await readContent(context, kind, path) };
  const response = await context
    .control()
    .updateFile({ kind, reference, addLabels, removeLabels, ...content });
  if (path === undefined) context.terminal.writeOut(`${reference}\n`);
  else context.terminal.writeOut(formatFileUpdate(kind, response));
}

async function list(context: Context, kind: FileKind, options: ListOptions): Promise<void> {
  const { files } = await context.control().listFiles({ kind });
  const matching = filterRows(files, options.filter ?? [], fileFilters);
  const columns = (isTable(options) ? fileColumns : fileFields)(kind, context.terminal.nowMs());
  context.terminal.writeOut(formatList(columns, matching, options, ({ id }) => id));
}

async function inspect(
  context: Context,
  kind: FileKind,
  references: readonly string[],
  options: InspectOptions,
): Promise<void> {
  const files = await forEachReference(context, references, (reference) =>
    context.control().getFile({ kind, reference }),
  );
  const text =
    options.pretty === true
      ? files.map(formatFilePretty).join('\n')
      : formatInspection(files.map(fileInspection), options.format, (file) => inspected('file', file));
  context.terminal.writeOut(text);
}

function addKind(program: SkepCommand, context: Context, kind: FileKind): void {
  const parent = program.command(kind).description(`Manage ${kind}s`);

  const createCommand = parent
    .command('create')
    .description(`Create a ${kind} from a file or standard input`);
  createCommand.argument(`<${kind}>`).argument('<file|->');
  addListOption(createCommand, '-l, --label <key=value>', 'Add a label');
  if (kind === 'secret') addRefusedOptions(createCommand, NO_DRIVERS);
  else
    createCommand.option(
      '--template-driver <driver>',
      'Template driver: golang expands {{.Task.Name}} and the like',
    );
  createCommand.action((name: string, path: string, flags: Flags) =>
    create(context, kind, name, path, flags),
  );

  const updateCommand = parent
    .command('update')
    .description(`Update the content of a ${kind} and the services that use it`);
  updateCommand.argument(`<${kind}>`).argument('[file|-]', 'new content; without it, only labels change');
  addListOption(updateCommand, '--label-add <key=value>', 'Add or replace a label');
  addListOption(updateCommand, '--label-rm <key>', 'Remove a label');
  updateCommand.action((reference: string, path: string | undefined, flags: Flags) =>
    update(context, kind, reference, path, flags),
  );

  addListCommand(parent, `List ${kind}s`, (options) => list(context, kind, options));

  const shown = kind === 'secret' ? 'without their content' : 'with their content';
  const inspectCommand = addInspectOptions(parent.command('inspect').description(`Show ${kind}s, ${shown}`));
  inspectCommand
    .argument(`<${kind}...>`)
    .option('--pretty', 'Print the information in a human friendly format');
  inspectCommand.action((references: string[], options: InspectOptions) =>
    inspect(context, kind, references, options),
  );

  const removeCommand = parent
    .command('rm')
    .alias('remove')
    .description(`Remove ${kind}s that are not in use`);
  actOnEach(removeCommand.argument(`<${kind}...>`), context, (reference) =>
    context.control().removeFile({ kind, reference }),
  );
}

export function addSecret(program: SkepCommand, context: Context): void {
  addKind(program, context, 'secret');
  addKind(program, context, 'config');
}

function fileColumns(kind: FileKind, nowMs: number): readonly Column<StoredFile>[] {
  return [
    { title: 'ID', field: 'ID', cell: ({ id }) => id },
    { title: 'NAME', field: 'Name', cell: ({ spec }) => spec.name },
    ...(kind === 'secret' ? [{ title: 'DRIVER', field: 'Driver', cell: () => '' }] : []),
    agoColumn('CREATED', 'CreatedAt', nowMs, ({ createdAtMs }) => createdAtMs),
    agoColumn('UPDATED', 'UpdatedAt', nowMs, ({ updatedAtMs }) => updatedAtMs),
    { title: 'VERSION', field: 'Version', cell: ({ number = 1 }) => String(number) },
  ];
}

function fileFields(kind: FileKind, nowMs: number): readonly Column<StoredFile>[] {
  return [...fileColumns(kind, nowMs), labelsColumn(({ spec }) => spec.labels)];
}

const fileFilters: FilterTests<StoredFile> = {
  id: ({ id }, value) => id.startsWith(value),
  label: ({ spec }, value) => matchesLabel(spec.labels, value),
  name: ({ spec }, value) => spec.name.includes(value),
};

/** Returns a secret or config with the field names of Docker's `inspect`; a config includes its content. */
function fileInspection(file: StoredFile): Readonly<Record<string, unknown>> {
  const { id, version, createdAtMs, updatedAtMs, spec, data, versions = [] } = file;
  const { name, labels, templateDriver } = spec;
  return {
    ID: id,
    Version: { Index: version },
    CreatedAt: new Date(createdAtMs).toISOString(),
    UpdatedAt: new Date(updatedAtMs).toISOString(),
    Spec: {
      Name: name,
      Labels: labels,
      ...(data === undefined ? {} : { Data: Buffer.from(data).toString('base64') }),
      ...(templateDriver === undefined ? {} : { Templating: { Name: templateDriver } }),
    },
    Versions: versions.map(({ number, createdAtMs: versionCreatedAtMs, users }) => ({
      Number: number,
      CreatedAt: new Date(versionCreatedAtMs).toISOString(),
      Users: users.map(({ serviceId, serviceName, current, tasks, revisions }) => ({
        ServiceID: serviceId,
        ServiceName: serviceName,
        Current: current,
        Tasks: tasks,
        Revisions: revisions,
      })),
    })),
  };
}

function userText({ serviceId, serviceName, current, tasks, revisions }: FileUser): string {
  const uses = [
    ...(current || tasks > 0 ? [counted(tasks, 'task')] : []),
    ...(revisions.length === 0
      ? []
      : [`revision${revisions.length === 1 ? '' : 's'} ${revisions.join(', ')}`]),
  ];
  return `${serviceName || serviceId} (${uses.join('; ')})`;
}

function versionText({ number, createdAtMs, users }: FileVersion): string {
  const usedBy = users.length === 0 ? 'no service' : users.map(userText).join(', ');
  return ` - ${number}, created ${new Date(createdAtMs).toISOString()}: ${usedBy}`;
}

const ACTIONS: Readonly<Record<FileFollower['action'], (follower: FileFollower) => string>> = {
  restart: ({ delay, serviceName, endsKeepTime }) => {
    if (delay === 'paused') {
      return `its update is paused, so its tasks keep the old content until you update it again or run skep service rollback ${serviceName}`;
    }
    const replaced = 'its tasks are replaced according to its update policy';
    if (endsKeepTime === true) {
      return `${replaced}; the kept tasks of its last blue-green update stop now, although the running version has not been judged (skep service history ${serviceName} shows the way back)`;
    }
    return delay === 'release'
      ? `${replaced}; the old ones keep the old content until that update ends`
      : replaced;
  },
  signal: ({ signal }) => `its running tasks get the content and the signal ${signal}`,
  none: () => 'only new tasks get the content',
  fixed: () => 'it is pinned to its version',
};

function formatFileUpdate(kind: FileKind, { file, isNewContent, followers }: UpdateFileResponse): string {
  const { spec, number = 1 } = file;
  const lines = followers.map(
    (follower) => `${follower.serviceName}: ${ACTIONS[follower.action](follower)}\n`,
  );
  const state = isNewContent ? 'is now' : 'already has this content and stays';
  return `The ${kind} ${spec.name} ${state} at version ${number}\n${lines.join('')}`;
}

function formatFilePretty({ id, createdAtMs, updatedAtMs, spec, data, versions = [] }: StoredFile): string {
  const labels = Object.entries(spec.labels).map(([key, value]) => ` - ${key}${value && `=${value}`}`);
  const lines = [
    `ID:\t\t\t${id}`,
    `Name:\t\t\t${spec.name}`,
    ...(labels.length === 0 ? [] : ['Labels:', ...labels]),
    ...(spec.templateDriver === undefined ? [] : [`Template driver:\t${spec.templateDriver}`]),
    `Created at:\t\t${new Date(createdAtMs).toISOString()}`,
    `Updated at:\t\t${new Date(updatedAtMs).toISOString()}`,
    ...(versions.length === 0 ? [] : ['Versions:', ...versions.map(versionText)]),
    ...(data === undefined ? [] : ['Data:', Buffer.from(data).toString('utf8')]),
  ];
  return `${lines.join('\n')}\n`;
}
