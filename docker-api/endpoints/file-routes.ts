import type { FileKind, FileSpec } from '../../lib/domain/objects.ts';
import { invalidArgument } from '../../lib/errors.ts';
import type { StoredFile, UpdateFileRequest } from '../../proto/messages.ts';
import type { DockerRequest, Endpoint, Route } from '../endpoint.ts';
import { filtersOf } from '../filters.ts';
import type { Fields } from '../json/fields.ts';
import { invalidField } from '../swarm/field-values.ts';
import { versionOf } from '../swarm/no-manager.ts';
import { CONFIG_FILTERS, fileFilter, SECRET_FILTERS } from '../swarm/object-filters.ts';
import { type Json, metaJson } from '../swarm/object-json.ts';
import { managerRoutes } from './managers.ts';
import { noteFile } from './stack-calls.ts';

function referenceOf({ parameters }: DockerRequest): string {
  return parameters.id ?? '';
}

function endpointsOf(
  kind: FileKind,
): Readonly<Record<'list' | 'create' | 'inspect' | 'update' | 'remove', Endpoint>> {
  const known = kind === 'secret' ? SECRET_FILTERS : CONFIG_FILTERS;
  return {
    list: async ({ query, call }, { control }) => {
      const isWanted = fileFilter(filtersOf(query.text('filters'), known));
      const { files } = await control.listFiles({ kind }, call);
      const wanted = files.filter(isWanted);
      if (kind === 'secret') return { kind: 'json', value: wanted.map(fileJson) };
      // Docker's lists of configs include their content.
      const reading = wanted.map(({ id }) => control.getFile({ kind, reference: id }, call));
      return { kind: 'json', value: (await Promise.all(reading)).map(fileJson) };
    },
    create: async (request, { control }) => {
      const { id } = await control.createFile({ kind, ...parseFile(await request.body()) }, request.call);
      return { kind: 'json', status: 201, value: { ID: id } };
    },
    inspect: async (request, { control }) => {
      const file = await control.getFile({ kind, reference: referenceOf(request) }, request.call);
      return { kind: 'json', value: fileJson(file) };
    },
    update: async (request, { control }) => {
      const version = versionOf(request.query.text('version'), kind);
      const input = parseFile(await request.body());
      const { spec } = await control.getFile({ kind, reference: referenceOf(request) }, request.call);
      const change = { ...fileChange(kind, spec, input), isHeld: noteFile(request, input.spec) };
      await control.updateFile({ kind, reference: referenceOf(request), version, ...change }, request.call);
      return { kind: 'empty', status: 200 };
    },
    remove: async (request, { control }) => {
      await control.removeFile({ kind, reference: referenceOf(request) }, request.call);
      return { kind: 'empty', status: 204 };
    },
  };
}

function routesOf(kind: FileKind): readonly Route[] {
  const { list, create, inspect, update, remove } = endpointsOf(kind);
  return [
    { method: 'GET', path: `/${kind}s`, answer: list },
    { method: 'POST', path: `/${kind}s/create`, answer: create },
    { method: 'GET', path: `/${kind}s/{id}`, answer: inspect },
    { method: 'DELETE', path: `/${kind}s/{id}`, answer: remove },
    { method: 'POST', path: `/${kind}s/{id}/update`, answer: update },
  ];
}

export const FILE_ROUTES: readonly Route[] = managerRoutes([...routesOf('secret'), ...routesOf('config')]);

/** Converts a secret or config to Docker's JSON. The content of a secret is never included. */
function fileJson(file: StoredFile): Json {
  const { name, labels, templateDriver } = file.spec;
  return {
    ...metaJson(file),
    Spec: {
      Name: name,
      Labels: labels,
      ...(file.data === undefined ? {} : { Data: Buffer.from(file.data).toString('base64') }),
      ...(templateDriver === undefined ? {} : { Templating: { Name: templateDriver } }),
    },
  };
}

/** Parses a new secret or config. Throws INVALID_ARGUMENT. */
function parseFile(body: Fields): { readonly spec: FileSpec; readonly data: Uint8Array } {
  if (body.has('Driver')) throw invalidField(body, 'Driver', 'secret drivers are not supported');
  const text = body.text('Data');
  if (!/^[A-Za-z0-9+/_=\r\n-]*$/.test(text)) throw invalidField(body, 'Data', 'invalid base64');
  const template = body.fields('Templating').text('Name');
  return {
    spec: {
      name: body.text('Name'),
      labels: body.textMap('Labels'),
      ...(template === '' ? {} : { templateDriver: template }),
    },
    data: Buffer.from(text, 'base64'),
  };
}

/**
 * Returns the changes that an update requests. Docker only allows changes to labels; Skep also accepts new content,
 * which creates a new version. Throws INVALID_ARGUMENT if the name or the template driver differs.
 */
export function fileChange(
  kind: FileKind,
  current: FileSpec,
  { spec, data }: { readonly spec: FileSpec; readonly data: Uint8Array },
): Pick<UpdateFileRequest, 'addLabels' | 'removeLabels' | 'data'> {
  const isSame = spec.name === current.name && spec.templateDriver === current.templateDriver;
  if (!isSame) {
    throw invalidArgument(`${kind} "${current.name}": only updates to Labels and Data are allowed`, {
      help: `create a new ${kind}`,
    });
  }
  return {
    addLabels: spec.labels,
    removeLabels: Object.keys(current.labels).filter((key) => !Object.hasOwn(spec.labels, key)),
    ...(data.length === 0 ? {} : { data }),
  };
}
