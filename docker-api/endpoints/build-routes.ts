import { invalidArgument } from '../../lib/errors.ts';
import type { BuildInput, BuildMessage } from '../../proto/messages.ts';
import { answerBuildkit } from '../buildkit/calls.ts';
import { serveCalls } from '../buildkit/grpc.ts';
import { SESSION_HEADER } from '../buildkit/open-builds.ts';
import type { Answer, DockerRequest, NodeCalls, Route } from '../endpoint.ts';
import { filtersOf } from '../filters.ts';
import { buildWarnings, parseBuildRequest } from '../images/build-request.ts';
import { createBuildLines } from '../images/progress-json.ts';
import { untilOf } from '../moment.ts';
import { platformOf } from './image-routes.ts';
import { withErrors } from './json-lines.ts';

const NO_DATA = new Uint8Array();

async function* inputsOf(
  header: NonNullable<BuildInput['header']>,
  context: AsyncIterable<Uint8Array>,
): AsyncGenerator<BuildInput> {
  yield { header, data: NO_DATA, end: false };
  for await (const data of context) yield { data, end: false };
  yield { data: NO_DATA, end: true };
}

/** Yields only the ID of the built image, for `docker build --quiet`. */
async function* imageIds(messages: AsyncIterable<BuildMessage>): AsyncGenerator<string> {
  for await (const { result } of messages) if (result !== undefined) yield result.imageId;
}

/** Clients choose the IDs, so a caller only finds its own builds. Empty = the build has no ID. */
function buildName({ caller }: DockerRequest['call'], id: string): string {
  return id === '' ? '' : JSON.stringify([caller.kind, caller.name, id]);
}

async function build(request: DockerRequest, { images, sessions }: NodeCalls): Promise<Answer> {
  const { query, call, input } = request;
  const header = parseBuildRequest(
    query,
    request.header('X-Registry-Config'),
    platformOf(query.text('platform')),
  );
  const { signal, done } = sessions.builds.add(buildName(call, query.text('buildid')), call.signal);
  async function* messages(): AsyncGenerator<BuildMessage> {
    let warnings = buildWarnings(query);
    try {
      for await (const message of images.build(inputsOf(header, input), { ...call, signal })) {
        yield { ...message, warnings: [...warnings, ...message.warnings] };
        warnings = [];
      }
    } finally {
      done();
    }
  }
  const parts = query.flag('q')
    ? withErrors(imageIds(messages()), (imageId) => [{ stream: `${imageId}\n` }])
    : withErrors(messages(), createBuildLines(header.references));
  return { kind: 'stream', contentType: 'application/json', head: 'with the first part', parts };
}

async function cancel({ query, call }: DockerRequest, { sessions }: NodeCalls): Promise<Answer> {
  const name = buildName(call, query.text('id'));
  if (name === '') throw invalidArgument('build ID not provided');
  sessions.builds.cancel(name);
  return { kind: 'empty', status: 200 };
}

function prunedJson(reclaimedBytes: number): Answer {
  return { kind: 'json', value: { CachesDeleted: null, SpaceReclaimed: reclaimedBytes } };
}

/** Parameters that limit the size of the remaining cache. Skep does not support them. */
const SIZE_LIMITS = ['keep-storage', 'reserved-space', 'max-used-space', 'min-free-space'];

async function prune({ query, call }: DockerRequest, { images }: NodeCalls): Promise<Answer> {
  const limit = SIZE_LIMITS.find((name) => (query.number(name) ?? 0) !== 0);
  if (limit !== undefined) {
    throw invalidArgument(`${limit}: the build cache cannot be pruned to a size`, {
      help: 'filter by age: until=24h',
    });
  }
  const filters = filtersOf(query.text('filters'), ['until', 'unused-for', 'label', 'label!']);
  // The build cache has no labels, so a `label` filter matches nothing.
  if (filters.values('label').length > 0) return prunedJson(0);
  const ages = [...filters.values('until'), ...filters.values('unused-for')];
  const { reclaimedBytes } = await images.prune(
    {
      all: query.flag('all'),
      untilMs: untilOf(ages, Date.now()) ?? 0,
      labels: [],
      buildCache: true,
      images: false,
    },
    call,
  );
  return prunedJson(reclaimedBytes);
}

function h2c({ header }: DockerRequest, talk: Extract<Answer, { kind: 'connection' }>['talk']): Answer {
  if (header('Upgrade') !== 'h2c') throw invalidArgument('this endpoint needs the header Upgrade: h2c');
  return { kind: 'connection', contentType: 'application/grpc', protocol: 'h2c', talk };
}

async function serveBuildkit(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  return h2c(request, (input) => serveCalls(input, (call) => answerBuildkit(node, request.call, call)));
}

/** Takes a connection on which a client offers files, secrets and logins to its builds. */
async function openSession(request: DockerRequest, { sessions }: NodeCalls): Promise<Answer> {
  const id = request.header(SESSION_HEADER) ?? '';
  if (id === '') throw invalidArgument(`a session needs the header ${SESSION_HEADER}`);
  return h2c(request, (input) => sessions.buildx.holdSession(request.call, id, input));
}

export const BUILD_ROUTES: readonly Route[] = [
  {
    method: 'POST',
    path: '/build',
    answer: build,
    missing:
      '`version=2`, remote contexts, `squash` and networks by name (rejected), `cachefrom` (no effect)',
  },
  { method: 'POST', path: '/build/cancel', answer: cancel },
  { method: 'POST', path: '/build/prune', answer: prune, missing: 'limits other than an age' },
  {
    method: 'POST',
    path: '/grpc',
    answer: serveBuildkit,
    missing: 'calls that buildx does not need for a Dockerfile',
  },
  { method: 'POST', path: '/session', answer: openSession },
];
