import { describeError, SkepError } from '../lib/errors.ts';
import { type ImageReference, repositoryOf } from '../lib/images/image-reference.ts';
import type { Clock, Random } from '../lib/seams.ts';
import { pauseUnlessCancelled, throwIfCancelled } from './cancellation.ts';
import type { Endpoint } from './core/endpoints.ts';
import { redirectTarget } from './core/redirect.ts';
import { MAX_ATTEMPTS, pauseMs } from './core/retry-plan.ts';
import type { BlobDescriptor, RegistryCall } from './registry-client.ts';
import type { RegistryAnswer, Requester } from './requester.ts';

export interface UploadRequest extends RegistryCall {
  readonly open: (fromByte: number) => AsyncIterable<Uint8Array>;
}

interface Upload {
  /** The URL for the remaining data. It changes with every response. */
  readonly url: URL;
  readonly endpoint: Endpoint;
  /** The number of bytes that the registry has. */
  readonly receivedBytes: number;
}

export interface UploadDependencies {
  readonly requester: Requester;
  readonly clock: Clock;
  readonly random: Random;
}

export function writeScope(reference: ImageReference): string {
  return `repository:${reference.path}:pull,push`;
}

export function uploadOf(answer: RegistryAnswer, receivedBytes: number): Upload {
  return {
    url: redirectTarget(answer.url, answer.header('location')),
    endpoint: answer.endpoint,
    receivedBytes,
  };
}

/** Returns the number of received bytes from a Range header: 100 for `0-99`, 0 when it is missing or invalid. */
export function receivedBytesOf(range: string | undefined): number {
  const match = /^(?:bytes=)?0-([0-9]{1,15})$/.exec(range?.trim() ?? '');
  // The registry `distribution` sends `0-0` both for zero bytes and for one byte.
  return match === null || match[1] === '0' ? 0 : Number(match[1]) + 1;
}

async function startUpload(
  { requester }: UploadDependencies,
  reference: ImageReference,
  call: UploadRequest,
): Promise<Upload> {
  const answer = await requester.ask({
    method: 'POST',
    domain: reference.domain,
    path: `/v2/${reference.path}/blobs/uploads/`,
    purpose: 'write',
    scopes: [writeScope(reference)],
    accepted: [202],
    what: `start an upload to ${repositoryOf(reference)}`,
    call,
    body: () => new Uint8Array(),
  });
  await answer.discard();
  return uploadOf(answer, 0);
}

/** Sends the rest and completes the upload. */
async function finishUpload(
  { requester }: UploadDependencies,
  reference: ImageReference,
  blob: BlobDescriptor,
  upload: Upload,
  call: UploadRequest,
): Promise<void> {
  const restBytes = blob.sizeBytes - upload.receivedBytes;
  let { url } = upload;
  const request = {
    domain: reference.domain,
    purpose: 'write',
    scopes: [writeScope(reference)],
    what: `push the blob ${blob.digest.slice(0, 19)} of ${repositoryOf(reference)}`,
    call,
    isOneShot: true,
  } as const;
  const body = () => (restBytes === 0 ? new Uint8Array() : call.open(upload.receivedBytes));
  const headers = { 'content-type': 'application/octet-stream', 'content-length': String(restBytes) };
  if (upload.receivedBytes > 0 && restBytes > 0) {
    const answer = await requester.ask({
      ...request,
      method: 'PATCH',
      path: upload,
      headers: { ...headers, 'content-range': `${upload.receivedBytes}-${blob.sizeBytes - 1}` },
      accepted: [202, 204],
      body,
    });
    await answer.discard();
    url = uploadOf(answer, blob.sizeBytes).url;
  }
  const end = new URL(url);
  end.searchParams.set('digest', blob.digest);
  const isWhole = upload.receivedBytes === 0;
  const answer = await requester.ask({
    ...request,
    method: 'PUT',
    path: { url: end, endpoint: upload.endpoint },
    headers: isWhole ? headers : {},
    accepted: [201, 204],
    body: isWhole ? body : () => new Uint8Array(),
  });
  await answer.discard();
}

/** Returns the current state of an interrupted upload; null when the registry has discarded it. */
async function readUploadState(
  { requester }: UploadDependencies,
  reference: ImageReference,
  upload: Upload,
  call: UploadRequest,
): Promise<Upload | null> {
  try {
    const answer = await requester.ask({
      method: 'GET',
      domain: reference.domain,
      path: upload,
      purpose: 'write',
      scopes: [writeScope(reference)],
      accepted: [204],
      what: 'get the state of an upload',
      call,
      isOneShot: true,
    });
    await answer.discard();
    return answer.header('location') === undefined
      ? { ...upload, receivedBytes: receivedBytesOf(answer.header('range')) }
      : uploadOf(answer, receivedBytesOf(answer.header('range')));
  } catch {
    throwIfCancelled(call.signal);
    return null;
  }
}

function isPermanent(error: unknown): boolean {
  return (
    !(error instanceof SkepError) || !['UNAVAILABLE', 'RESOURCE_EXHAUSTED', 'NOT_FOUND'].includes(error.code)
  );
}

/**
 * Uploads a blob (OCI distribution specification, push): one POST and one PUT. After an interruption it sends the
 * missing part, or everything when the registry does not report the range. Throws the last error after MAX_ATTEMPTS.
 */
export async function uploadBlob(
  dependencies: UploadDependencies,
  reference: ImageReference,
  blob: BlobDescriptor,
  call: UploadRequest,
): Promise<void> {
  const { clock, random } = dependencies;
  let upload: Upload | null = null;
  for (let attempt = 1; ; attempt++) {
    upload ??= await startUpload(dependencies, reference, call);
    try {
      return await finishUpload(dependencies, reference, blob, upload, call);
    } catch (error) {
      throwIfCancelled(call.signal);
      const wasResumed = upload.receivedBytes > 0;
      if (attempt >= MAX_ATTEMPTS || (isPermanent(error) && !wasResumed)) throw error;
      call.onRetry?.(`${describeError(error)}; continuing the upload`);
      await pauseUnlessCancelled(clock, pauseMs(attempt, random.fraction()), call.signal);
      // When the registry refuses to continue, everything is sent again.
      upload = isPermanent(error) ? null : await readUploadState(dependencies, reference, upload, call);
      if (upload !== null && upload.receivedBytes > blob.sizeBytes) upload = null;
    }
  }
}
