import type { LayerPhase } from '../../../lib/domain/image.ts';
import { describeError, SkepError, toSkepError } from '../../../lib/errors.ts';
import { createWakeup } from '../../../lib/time/timing.ts';
import {
  afterFailure,
  nextCheckMs,
  nextRequests,
  type PartRequest,
  slowRequests,
} from './core/fetch-plan.ts';
import { isTarSize } from './core/wire.ts';
import {
  type ActiveRequest,
  type FetchJob,
  type FetchRun,
  fetchStateOf,
  finishRestart,
  giveUpSource,
  hostnameOf,
  mergeSources,
  type OpenLayer,
  openRun,
  restartLayer,
  sourceOf,
  updateSource,
  usableSource,
} from './fetch-run.ts';
import type { PeerClient } from './peer-client.ts';

/** The longest time until the managers are asked again which nodes have the image. */
const MAX_LOCATE_MS = 5_000;
/** A fetch without any progress is given up after this time. */
const NO_PROGRESS_MS = 5 * 60_000;

/**
 * Fetches layers into the intake, each part from a source with free capacity. Throws NOT_FOUND when no source has the
 * layers any more, UNAVAILABLE with each reason when no source is left, and the intake's own errors.
 */
export async function fetchLayers(job: FetchJob, client: PeerClient, signal: AbortSignal): Promise<void> {
  const stop = new AbortController();
  const runSignal = AbortSignal.any([signal, stop.signal]);
  const run = openRun(job, runSignal);
  try {
    while (run.layers.some(({ isDone }) => !isDone)) {
      runSignal.throwIfAborted();
      updateRequests(run, client);
      if (run.failure !== undefined) throw run.failure;
      await waitForChange(run);
    }
  } finally {
    stop.abort();
    for (const request of run.requests) request.abort.abort();
    // The intake must stay open while a layer is being written.
    await Promise.all(run.layers.map(({ delivery }) => delivery));
  }
}

/** Starts and cancels requests according to the plan, and starts deliveries to the store. */
function updateRequests(run: FetchRun, client: PeerClient): void {
  const { clock } = run.job;
  const nowMs = clock.nowMs();
  for (const layer of run.layers) replaceGivenUpSource(run, layer);
  for (const { layer, part, nodeId } of slowRequests(fetchStateOf(run), nowMs)) {
    run.layers[layer]?.moved.add(part);
    cancelRequests(run, (request) => request.layer === layer && request.part === part);
    updateSource(run, nodeId, (source) => afterFailure(source, 'it is slow', nowMs));
  }
  for (const request of nextRequests(fetchStateOf(run), nowMs)) startRequest(run, client, request);
  for (const layer of run.layers) {
    if (layer.delivery === undefined && !layer.isDone && hasData(run, layer)) startDelivery(run, layer);
  }
  if (run.serving.size > 0 && run.layers.every(hasArrived)) leaveSources(run, client);
  if (nowMs - run.progressAtMs >= NO_PROGRESS_MS) run.failure ??= noSourceError(run);
  if (!run.isLocating) findMoreSources(run, nowMs);
}

/** Asks the managers for sources periodically, and when no source is left. Fails the fetch if they know no more. */
function findMoreSources(run: FetchRun, nowMs: number): void {
  const hasSource = usableSource(run) !== '';
  // Before failing, ask the managers once more, because another node may have received the image by now.
  const mustLocate = !hasSource && run.locatedAtMs < run.lostAtMs;
  if (!hasSource && !mustLocate && run.requests.length === 0) run.failure ??= noSourceError(run);
  if (mustLocate || nowMs >= run.locateAtMs) locateAgain(run);
}

/** Reports whether all parts have arrived, even if the store has not read them yet. */
function hasArrived({ isDone, delivered, waiting, parts }: OpenLayer): boolean {
  return isDone || delivered + waiting.size === parts.length;
}

/** Tells the sources that the fetch is over, so that they free its upload slots at once. */
function leaveSources(run: FetchRun, client: PeerClient): void {
  for (const nodeId of run.serving) {
    const peer = run.peers.get(nodeId);
    if (peer !== undefined) client.leave(peer, run.signal).catch(() => undefined);
  }
  run.serving.clear();
}

/** Reports whether parts of a layer have arrived or are requested. */
function hasData(run: FetchRun, layer: OpenLayer): boolean {
  const number = run.layers.indexOf(layer);
  return layer.waiting.size > 0 || run.requests.some((request) => request.layer === number);
}

/** If the only source of a layer was given up, fetches the whole layer from another node. */
function replaceGivenUpSource(run: FetchRun, layer: OpenLayer): void {
  if (layer.isDone || sourceOf(run, layer.onlyFrom)?.givenUpBecause === undefined) return;
  const next = usableSource(run);
  if (next === '') return;
  layer.onlyFrom = next;
  restart(run, layer);
}

/** Cancels the requests for a layer, and fetches it again from the beginning. */
function restart(run: FetchRun, layer: OpenLayer): void {
  const number = run.layers.indexOf(layer);
  cancelRequests(run, (request) => request.layer === number);
  restartLayer(layer);
}

function cancelRequests(run: FetchRun, isSelected: (request: ActiveRequest) => boolean): void {
  const ended = run.requests.filter(isSelected);
  run.requests = run.requests.filter((request) => !isSelected(request));
  for (const { abort } of ended) abort.abort();
}

function noSourceError(run: FetchRun): SkepError {
  const { job, missing, sources } = run;
  const reasons = sources.map(
    ({ nodeId, givenUpBecause }) => `${hostnameOf(run, nodeId)}: ${givenUpBecause ?? 'it is busy'}`,
  );
  if (sources.every(({ nodeId }) => missing.has(nodeId)))
    return new SkepError('NOT_FOUND', `no node has image ${job.imageId} anymore`);
  return new SkepError(
    'UNAVAILABLE',
    `cannot get image ${job.imageId} from other nodes: ${reasons.join('; ')}`,
  );
}

function locateAgain(run: FetchRun): void {
  const { job } = run;
  const askedAtMs = job.clock.nowMs();
  run.isLocating = true;
  job
    .locate()
    .then(
      (found) => mergeSources(run, found),
      (thrown: unknown) => {
        job.log('debug', 'Cannot ask the managers which nodes have an image.', {
          error: describeError(thrown),
        });
      },
    )
    .finally(() => {
      run.isLocating = false;
      run.locatedAtMs = askedAtMs;
      run.locatePauseMs = Math.min(run.locatePauseMs * 2, MAX_LOCATE_MS);
      run.locateAtMs = job.clock.nowMs() + run.locatePauseMs * (0.5 + job.random.fraction());
      run.wakeup.wake();
    });
}

function startRequest(run: FetchRun, client: PeerClient, planned: PartRequest): void {
  const layer = run.layers[planned.layer];
  const range = layer?.parts[planned.part];
  const peer = run.peers.get(planned.nodeId);
  if (layer === undefined || range === undefined || peer === undefined) return;
  const request: ActiveRequest = { ...planned, abort: new AbortController() };
  run.requests = [...run.requests, request];
  const part = { ...range, compression: run.job.compression };
  client
    .part(peer, layer.diffId, part, run.job.buffers, AbortSignal.any([run.signal, request.abort.signal]))
    .then(
      (answer) => {
        const isWanted = finishRequest(run, request);
        if (answer.kind === 'part') {
          if (isWanted) storePart(run, layer, request, answer);
          else run.job.buffers.giveBack(answer.bytes);
        } else if (isWanted) pauseSource(run, request.nodeId, answer.retryAfterMs);
      },
      (thrown: unknown) => {
        if (finishRequest(run, request)) recordFailure(run, request.nodeId, thrown);
      },
    )
    .finally(() => run.wakeup.wake());
}

/** Removes a finished request. Returns false when it was cancelled before. */
function finishRequest(run: FetchRun, request: ActiveRequest): boolean {
  const isOpen = run.requests.includes(request);
  if (isOpen) run.requests = run.requests.filter((candidate) => candidate !== request);
  return isOpen;
}

function pauseSource(run: FetchRun, nodeId: string, retryAfterMs: number): void {
  const { clock, random } = run.job;
  // A random delay, so that nodes do not retry at the same time.
  const pausedUntilMs = clock.nowMs() + retryAfterMs * (0.5 + random.fraction());
  updateSource(run, nodeId, (source) => ({ ...source, pausedUntilMs }));
}

function recordFailure(run: FetchRun, nodeId: string, thrown: unknown): void {
  const error = toSkepError(thrown);
  if (error.code === 'NOT_FOUND') {
    run.missing.add(nodeId);
    giveUpSource(run, nodeId, 'it no longer has the image');
  } else {
    updateSource(run, nodeId, (source) => afterFailure(source, error.message, run.job.clock.nowMs()));
  }
}

function storePart(
  run: FetchRun,
  layer: OpenLayer,
  { nodeId, part }: PartRequest,
  { bytes, tarBytes }: { readonly bytes: Uint8Array; readonly tarBytes: number },
): void {
  if (tarBytes !== layer.tarBytes) {
    if (!isTarSize(tarBytes) || layer.sizeFrom === nodeId) {
      giveUpSource(run, nodeId, 'it reported different sizes for the same layer');
      return;
    }
    // Two sources disagree on the size, which cannot be verified yet. Fetch the whole layer from the latest one.
    layer.tarBytes = tarBytes;
    layer.sizeFrom = nodeId;
    layer.onlyFrom = nodeId;
    restart(run, layer);
    return;
  }
  layer.waiting.set(part, bytes);
  layer.sentBy.add(nodeId);
  run.serving.add(nodeId);
  run.progressAtMs = run.job.clock.nowMs();
  updateSource(run, nodeId, (source) => ({ ...source, consecutiveFailures: 0 }));
  layer.wakeup.wake();
  reportProgress(run, layer, 'downloading');
}

function reportProgress(run: FetchRun, layer: OpenLayer, phase: LayerPhase): void {
  const { delivered, waiting, parts, tarBytes } = layer;
  const received = parts.filter((_, part) => part < delivered || waiting.has(part));
  const currentBytes = received.reduce((sum, { fromByte, toByte }) => sum + toByte - fromByte, 0);
  const isWhole = phase === 'downloading' && currentBytes >= tarBytes;
  run.job.onProgress({
    layer: layer.diffId,
    phase: isWhole ? 'unpacking' : phase,
    currentBytes,
    totalBytes: tarBytes,
    message: '',
  });
}

/** Passes the parts of a layer to the store in order. */
function startDelivery(run: FetchRun, layer: OpenLayer): void {
  layer.attempt = new AbortController();
  const signal = AbortSignal.any([run.signal, layer.attempt.signal]);
  layer.wakeup = createWakeup(signal);
  const content = { kind: 'stream', bytes: partsInOrder(run, layer, signal) } as const;
  layer.delivery = run.job.intake
    .add({ diffId: layer.diffId, content }, () => undefined, signal)
    .then(
      () => {
        layer.isDone = true;
        layer.waiting.clear();
        // Requests may still be pending if the store got the layer elsewhere, for example from a concurrent pull.
        cancelRequests(run, (request) => run.layers[request.layer] === layer);
        reportProgress(run, layer, 'done');
      },
      (thrown: unknown) => handleRejectedLayer(run, layer, thrown),
    )
    .finally(() => {
      layer.delivery = undefined;
      finishRestart(layer);
      run.wakeup.wake();
    });
}

async function* partsInOrder(
  run: FetchRun,
  layer: OpenLayer,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  while (layer.delivered < layer.parts.length) {
    signal.throwIfAborted();
    const bytes = layer.waiting.get(layer.delivered);
    if (bytes === undefined) await layer.wakeup.next();
    else {
      layer.waiting.delete(layer.delivered);
      layer.delivered++;
      run.wakeup.wake();
      yield bytes;
      // The intake has finished with a part when it asks for the next one.
      run.job.buffers.giveBack(bytes);
    }
  }
}

/** Handles a layer that the store rejected: either the bytes are wrong, or this node has a problem. */
function handleRejectedLayer(run: FetchRun, layer: OpenLayer, thrown: unknown): void {
  if (run.signal.aborted || layer.mustRestart) return;
  const error = toSkepError(thrown);
  if (error.code !== 'DATA_LOSS' && error.code !== 'INVALID_ARGUMENT') {
    run.failure ??= error;
    return;
  }
  const senders = [...layer.sentBy];
  const from = senders.map((nodeId) => hostnameOf(run, nodeId)).join(', ');
  run.job.log('warn', 'A layer from other nodes does not match its digest; downloading it again.', {
    layer: layer.diffId,
    from,
    error: describeError(error),
  });
  const [firstSender = ''] = senders;
  if (senders.length <= 1) giveUpSource(run, firstSender, 'it sent data that does not match the digest');
  // Several nodes sent parts. Fetching the whole layer from one node at a time shows which node was wrong.
  else layer.onlyFrom = firstSender;
  restart(run, layer);
}

/** Resolves at the next event, or at the next time when the plan may change. */
async function waitForChange(run: FetchRun): Promise<void> {
  const { clock } = run.job;
  const nowMs = clock.nowMs();
  const checkTimes = [nextCheckMs(fetchStateOf(run), nowMs), run.progressAtMs + NO_PROGRESS_MS];
  if (!run.isLocating) checkTimes.push(run.locateAtMs);
  const cancel = clock.schedule(Math.max(1, Math.min(...checkTimes) - nowMs), run.wakeup.wake);
  await run.wakeup.next();
  cancel();
}
