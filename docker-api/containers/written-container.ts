// Docker returns the fields of a container as the client wrote them, while Skep stores what they mean.
import type { LocalContainerSpec } from '../../lib/domain/local-container.ts';
import { tryOr } from '../../lib/errors.ts';
import { isRecord } from '../../lib/text/json-fields.ts';
import type { Fields } from '../json/fields.ts';
import { jsonText } from '../json/json-text.ts';

type Json = Readonly<Record<string, unknown>>;

/** The parts of an inspection with such fields. `Endpoint` is that of a built-in network. */
type Part = 'Config' | 'HostConfig' | 'Endpoint';

function textsOf(fields: Fields, names: readonly string[]): Json {
  return Object.fromEntries(
    names.flatMap((name) => (fields.text(name) === '' ? [] : [[name, fields.text(name)]])),
  );
}

function filled(name: string, value: object): Json {
  return Object.keys(value).length === 0 ? {} : { [name]: value };
}

/** Returns the fields of a request that the specification cannot restore. No later request can change them. */
export function writtenContainer(body: Fields, network: string): string {
  const host = body.fields('HostConfig');
  const endpoints = body.fields('NetworkingConfig').fields('EndpointsConfig');
  const endpoint = endpoints.fields(network === 'bridge' && !endpoints.has(network) ? 'default' : network);
  const streams = ['AttachStdin', 'AttachStdout', 'AttachStderr'];
  const binds = host.texts('Binds');
  const form: Record<Part, Json> = {
    Config: {
      ...Object.fromEntries(streams.map((name) => [name, body.flag(name)])),
      ...filled('Volumes', Object.fromEntries(body.fields('Volumes').entries())),
    },
    HostConfig: {
      ...textsOf(host, ['Runtime', 'VolumeDriver', 'ContainerIDFile']),
      Binds: binds.length === 0 ? null : binds,
      Tmpfs: host.textMap('Tmpfs'),
      ...filled(
        'Mounts',
        host.list('Mounts').map((mount) => Object.fromEntries(mount.entries())),
      ),
    },
    Endpoint: filled('DriverOpts', endpoint.textMap('DriverOpts')),
  };
  return jsonText(form);
}

/** Returns the fields of a part as they were written; none for a container that no Docker client created. */
export function writtenPart({ writtenForm }: LocalContainerSpec, part: Part): Json {
  const form: unknown = writtenForm === undefined ? {} : tryOr(() => JSON.parse(writtenForm), {});
  const fields = isRecord(form) ? form[part] : undefined;
  return isRecord(fields) ? fields : {};
}
