import type { Labels } from '../../lib/domain/objects.ts';
import type { FileChange } from '../../proto/messages.ts';
import type { Cancellable, Handlers } from '../../proto/method.ts';
import type { containerMethods } from '../../proto/services.ts';
import type { Engine } from '../engine.ts';
import { commitContainer } from '../standalone/commit.ts';
import {
  copyFromContainer,
  copyToContainer,
  readCopyHeader,
  statContainerPath,
} from '../standalone/container-files.ts';
import type { ContainerOnNode } from '../standalone/container-on-node.ts';
import { readChanges } from '../standalone/core/changes.ts';
import { changesArguments, mountPointsOf } from '../standalone/core/unpack-arguments.ts';
import { containerOnNode } from '../standalone/describe-container.ts';
import { callWithRetry, prepareFileAccess, readWithRetry, whileStopped } from '../standalone/file-access.ts';
import { findOnNode } from '../standalone/find-container.ts';
import { type LocalContext, reportAction } from '../standalone/local-context.ts';
import { listProcesses } from '../standalone/process-list.ts';
import { createFileHelper, type FileHelper, prepareWritable } from '../standalone/unpack-process.ts';
import { containerStats, findMeasured, runningContainers } from '../standalone/usage-reader.ts';

async function diff(
  fileHelper: FileHelper,
  container: ContainerOnNode,
  signal: AbortSignal,
): Promise<readonly FileChange[]> {
  await prepareWritable(container);
  const chunks: Buffer[] = [];
  // Buffering the output is safe, because the helper program limits the number of changes.
  const args = changesArguments(container);
  for await (const chunk of fileHelper.read(args, `compare ${container.name} with its image`, signal))
    chunks.push(chunk);
  return readChanges(Buffer.concat(chunks), mountPointsOf(container));
}

function recordEvent(
  context: LocalContext,
  reference: string,
  action: string,
  attributes: Labels = {},
): void {
  const found = findOnNode(context, reference);
  if (found.kind === 'local') reportAction(context, found.record, action, attributes);
}

export function containerFileHandlers(engine: Engine, context: LocalContext) {
  const { executor, images, usage } = engine;
  const { clock } = context;
  const fileHelper = createFileHelper(engine.unpackBinaryPath);
  const find = (reference: string) => containerOnNode(context, reference);
  const prepare = (reference: string, pathToRead?: string) =>
    prepareFileAccess(context, fileHelper, reference, pathToRead);
  return {
    diff: async ({ reference }, { signal }) => ({
      changes: await callWithRetry(
        context,
        async () => find(reference),
        (container) => diff(fileHelper, container, signal),
        signal,
      ),
    }),
    top: async ({ reference, psArguments }) => {
      const processes = await listProcesses(find(reference), psArguments, clock.nowMs);
      recordEvent(context, reference, 'top');
      return processes;
    },
    commit: async (request, { signal }) => {
      const imageId = await callWithRetry(
        context,
        async () => find(request.reference),
        (container) => commitContainer({ fileHelper, images, executor }, container, request, signal),
        signal,
      );
      const { message: comment, image: imageRef } = request;
      recordEvent(context, request.reference, 'commit', { comment, imageID: imageId, imageRef });
      return { imageId };
    },
    stats: (request, { signal }) =>
      containerStats(
        {
          find: (reference) => findMeasured(context, reference),
          running: () => runningContainers(context),
          reader: usage,
          clock,
        },
        request,
        signal,
      ),
    statPath: ({ reference, path }, { signal }) =>
      callWithRetry(
        context,
        () => prepare(reference, path),
        (container) => statContainerPath(fileHelper, container, path, signal),
        signal,
      ),
    copyFrom: async function* ({ reference, path }, { signal }) {
      yield* readWithRetry(
        context,
        () => prepare(reference, path),
        (container) => copyFromContainer(fileHelper, container, path, signal),
        signal,
      );
      recordEvent(context, reference, 'archive-path');
    },
    copyTo: async (requests, { signal }) => {
      const iterator = requests[Symbol.asyncIterator]();
      const header = await readCopyHeader(iterator);
      const { id } = await prepare(header.reference);
      await whileStopped(context, id, async () =>
        copyToContainer(fileHelper, await prepare(id), header, iterator, signal),
      );
      recordEvent(context, id, 'extract-to-dir');
      return {};
    },
  } satisfies Partial<Handlers<typeof containerMethods, Cancellable>>;
}
