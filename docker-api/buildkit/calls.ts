import { digestOf } from '../../lib/images/digest.ts';
// The calls of BuildKit that buildx makes. `Control/Solve` opens a job and lasts as long as the job. Meanwhile,
// `LLBBridge/Solve` builds, `Control/Status` streams the progress, and `LLBBridge/Return` ends the job.

import { setMaxListeners } from 'node:events';
import { HOST_GATEWAY } from '../../lib/defaults.ts';
import { invalidArgument, SkepError, toCancellation } from '../../lib/errors.ts';
import { VERSION } from '../../lib/version.ts';
import { createMessageQueue } from '../../platform/message-queue.ts';
import { type GeneratedMessage, messageCodec } from '../../proto/codec.ts';
import { skep } from '../../proto/generated/skep.js';
import type {
  BuildkitCacheRecord,
  BuildkitGraph,
  BuildkitJob,
  BuildkitJobResult,
  BuildkitPrune,
  BuildkitReturn,
  BuildkitSolve,
  BuildkitSolved,
  BuildkitStatus,
  BuildkitUsage,
  BuildkitUsageRequest,
  CachedStep,
} from '../../proto/messages.ts';
import type { Call } from '../../proto/method.ts';
import { codeOfStatus } from '../../proto/wire-error.ts';
import type { NodeCalls } from '../endpoint.ts';
import { nodePlatform } from '../endpoints/image-routes.ts';
import { createProgress, timeOf } from './core/progress.ts';
import { ONLY_DOCKERFILES, PASSED_ON, parseSolveRequest, unsupported } from './core/solve-request.ts';
import type { GrpcCall } from './grpc.ts';
import { type Job, MEETING_TIMEOUT_MS, SESSION_HEADER } from './open-builds.ts';
import { solve } from './solve.ts';

const types = skep.v1;
const NS_PER_MS = 1e6;
/** Names the job that a call of LLBBridge belongs to. */
const JOB_HEADER = 'buildkit-controlapi-buildid';

interface Context {
  readonly node: NodeCalls;
  readonly call: Call;
  readonly header: (name: string) => string;
}

const BUILDER = { package: 'skep', version: `v${VERSION}` };

/** Without the label of a snapshotter, buildx itself refuses several platforms, attestations and exports of the cache. */
function workers() {
  const labels = { 'org.mobyproject.buildkit.worker.moby.host-gateway-ip': HOST_GATEWAY };
  return [{ id: 'skep', labels, platforms: [nodePlatform()], version: BUILDER }];
}

const CAPABILITIES = [
  'solve.base',
  'return',
  'proto.refarray',
  'importcaches',
  'frontend.inputs',
  'gateway.evaluate',
  'reference.output',
];

async function runJob(request: BuildkitJob, { node, call }: Context): Promise<BuildkitJobResult> {
  if (request.frontend !== '' || (request.graph?.operations.length ?? 0) > 0)
    throw unsupported('builds that bypass the calls of LLBBridge', ONLY_DOCKERFILES);
  const { signal } = call;
  const status = createMessageQueue<BuildkitStatus>();
  let end: Job['end'] = () => undefined;
  const returned = new Promise<SkepError | undefined>((resolve) => {
    end = resolve;
  });
  const job: Job = { request, signal, status, isWatched: false, end };
  const remove = node.sessions.buildx.jobs.add(call, request.id, job);
  const cancel = () => end(toCancellation(signal));
  if (signal.aborted) cancel();
  signal.addEventListener('abort', cancel);
  // A build must not wait for a client that does not read its progress.
  setTimeout(() => job.isWatched || status.end(), MEETING_TIMEOUT_MS).unref();
  const error = await returned;
  status.end();
  // `Control/Status` can arrive after a short job has ended.
  if (job.isWatched) remove();
  else setTimeout(remove, MEETING_TIMEOUT_MS).unref();
  if (error !== undefined) throw error;
  return { facts: job.facts ?? {} };
}

async function* watchJob({ name }: { readonly name: string }, { node, call }: Context) {
  const job = await node.sessions.buildx.jobs.find(call, name);
  if (job.isWatched) throw new SkepError('CONFLICT', `another call reads the progress of the build ${name}`);
  job.isWatched = true;
  call.signal.addEventListener('abort', () => job.status.end());
  yield* job.status.read();
}

/** Returns the smallest graph that names an image. Buildx needs one to pass a result on to another target. */
function graphOf(imageId: string): BuildkitGraph {
  const { encode } = messageCodec(types.BuildkitOperation);
  const source = encode({ inputs: [], source: { name: `docker-image://${imageId}` } });
  const name = digestOf(source);
  return { operations: [source, encode({ inputs: [{ name }] })], metadata: { [name]: new Uint8Array() } };
}

async function solveJob(
  solveRequest: BuildkitSolve,
  { node, call, header }: Context,
): Promise<BuildkitSolved> {
  const { jobs, findSession } = node.sessions.buildx;
  const job = await jobs.find(call, header(JOB_HEADER));
  const request = parseSolveRequest(job.request, solveRequest, nodePlatform());
  const buildCall = { ...call, signal: AbortSignal.any([call.signal, job.signal]) };
  // Each step makes calls to the client.
  setMaxListeners(0, buildCall.signal);
  const tools = {
    images: node.images,
    call: buildCall,
    session: (id = job.request.sessionId) => findSession(buildCall, id),
    progress: createProgress(job.request.id, Date.now),
    report: job.status.push,
  };
  const imageId = await solve(tools, request);
  const { references } = request.header;
  job.facts = {
    'containerimage.digest': imageId,
    'containerimage.config.digest': imageId,
    ...(references.length === 0 ? {} : { 'image.name': references.join(',') }),
  };
  const reference = { id: imageId, graph: graphOf(imageId) };
  return { result: { reference, metadata: { [PASSED_ON]: Buffer.from(imageId) } } };
}

async function endJob({ error }: BuildkitReturn, { node, call, header }: Context) {
  const job = await node.sessions.buildx.jobs.find(call, header(JOB_HEADER));
  job.end(error === undefined ? undefined : new SkepError(codeOfStatus(error.code), error.message));
  return {};
}

function recordOf({ key, sizeBytes, createdAtMs, lastUsedAtMs }: CachedStep): BuildkitCacheRecord {
  const id = key.replace(/^sha256:/, '');
  return { id, sizeBytes, created: timeOf(createdAtMs), lastUsed: timeOf(lastUsedAtMs), type: 'regular' };
}

function refuseFilters(filters: readonly string[]): void {
  const filter = filters.find((text) => text !== '');
  if (filter !== undefined) throw unsupported(`the filter ${filter}`, 'filter by age: until=24h');
}

async function usage(
  { filters, minAgeNs }: BuildkitUsageRequest,
  { node, call }: Context,
): Promise<BuildkitUsage> {
  refuseFilters(filters);
  const { steps } = await node.details.listCachedSteps({}, call);
  const untilMs = minAgeNs === 0 ? Number.POSITIVE_INFINITY : Date.now() - minAgeNs / NS_PER_MS;
  return { records: steps.filter(({ lastUsedAtMs }) => lastUsedAtMs < untilMs).map(recordOf) };
}

async function* prune(request: BuildkitPrune, { node, call }: Context): AsyncGenerator<BuildkitCacheRecord> {
  const { all, keepNs, reservedBytes, maxUsedBytes, minFreeBytes } = request;
  refuseFilters(request.filters);
  if (reservedBytes !== 0 || maxUsedBytes !== 0 || minFreeBytes !== 0)
    throw invalidArgument('the build cache cannot be pruned to a size', { help: 'filter by age: until=24h' });
  const untilMs = keepNs === 0 ? 0 : Date.now() - keepNs / NS_PER_MS;
  const before = await node.details.listCachedSteps({}, call);
  await node.images.prune({ all, untilMs, labels: [], buildCache: true, images: false }, call);
  const kept = new Set((await node.details.listCachedSteps({}, call)).steps.map(({ key }) => key));
  yield* before.steps.filter(({ key }) => !kept.has(key)).map(recordOf);
}

type Method = (requests: AsyncIterable<Uint8Array>, context: Context) => AsyncIterable<Uint8Array>;

function method<Request extends object, Response extends object>(
  requestType: GeneratedMessage<Request>,
  responseType: GeneratedMessage<Response>,
  handle: (request: Request, context: Context) => Promise<Response> | AsyncIterable<Response>,
): Method {
  const { decode } = messageCodec(requestType);
  const { encode } = messageCodec(responseType);
  return async function* (requests, context) {
    for await (const bytes of requests) {
      const result = handle(decode(bytes), context);
      for await (const response of result instanceof Promise ? [result] : result) yield encode(response);
      return;
    }
  };
}

/** Carries a whole session inside a call. `bake` offers a folder that several targets share in this way. */
async function* tunnelSession(requests: AsyncIterable<Uint8Array>, { node, call, header }: Context) {
  const { decode, encode } = messageCodec(types.BuildkitBytes);
  async function* input(): AsyncGenerator<Uint8Array> {
    for await (const request of requests) yield decode(request).data;
  }
  for await (const data of node.sessions.buildx.holdSession(call, header(SESSION_HEADER), input()))
    yield encode({ data });
}

const CONTROL = '/moby.buildkit.v1.Control';
const BRIDGE = '/moby.buildkit.v1.frontend.LLBBridge';

const METHODS: ReadonlyMap<string, Method> = new Map([
  [`${CONTROL}/Info`, method(types.Empty, types.BuildkitInfo, async () => ({ version: BUILDER }))],
  [
    `${CONTROL}/ListWorkers`,
    method(types.Empty, types.BuildkitWorkers, async () => ({ workers: workers() })),
  ],
  [`${CONTROL}/Solve`, method(types.BuildkitJob, types.BuildkitJobResult, runJob)],
  [`${CONTROL}/Status`, method(types.BuildkitName, types.BuildkitStatus, watchJob)],
  [`${CONTROL}/Session`, tunnelSession],
  [`${CONTROL}/DiskUsage`, method(types.BuildkitUsageRequest, types.BuildkitUsage, usage)],
  [`${CONTROL}/Prune`, method(types.BuildkitPrune, types.BuildkitCacheRecord, prune)],
  [
    `${BRIDGE}/Ping`,
    method(types.Empty, types.BuildkitPong, async () => ({
      capabilities: CAPABILITIES.map((id) => ({ id, enabled: true })),
      workers: workers(),
    })),
  ],
  [`${BRIDGE}/Solve`, method(types.BuildkitSolve, types.BuildkitSolved, solveJob)],
  // BuildKit builds lazily, and this call makes it finish. Here a result is complete when the client gets it.
  [`${BRIDGE}/Evaluate`, method(types.Empty, types.Empty, async () => ({}))],
  [`${BRIDGE}/Return`, method(types.BuildkitReturn, types.Empty, endJob)],
]);

/** Answers a call on a connection that `call` has opened. Throws UNIMPLEMENTED with the name of an unknown one. */
export function answerBuildkit(
  node: NodeCalls,
  call: Call,
  { path, headers, requests, signal }: GrpcCall,
): AsyncIterable<Uint8Array> {
  const found = METHODS.get(path);
  if (found === undefined) throw unsupported(`BuildKit's call ${path.replace(/^.*\./, '')}`, '');
  const header = (name: string) => String(headers[name] ?? '');
  return found(requests, { node, call: { ...call, signal }, header });
}
