import { failedPrecondition } from '../../lib/errors.ts';
import { asRecord, type JsonRecord, parseJson } from '../../lib/text/json-fields.ts';
import { configRecord, encodeWithinLimit, MAX_LAYERS } from '../images/store/image-config.ts';
import type { ImageDocument } from '../images/store/image-store.ts';

export interface HistoryLine {
  readonly createdAtMs: number | null;
  readonly createdBy: string;
  readonly isEmpty: boolean;
}

export interface BuiltImage extends Omit<ImageDocument, 'comment'> {
  /** The configuration document of the base image, whose history comes first; null for `scratch`. */
  readonly base: Uint8Array | null;
  readonly history: readonly HistoryLine[];
}

function createdField(timeMs: number | null): { readonly created?: string } {
  return timeMs === null ? {} : { created: new Date(timeMs).toISOString() };
}

function historyRecord({ createdAtMs, createdBy, isEmpty }: HistoryLine): JsonRecord {
  return {
    ...createdField(createdAtMs),
    created_by: createdBy,
    ...(isEmpty ? { empty_layer: true } : {}),
  };
}

/**
 * Returns the image's OCI configuration document. The same input gives the same bytes on every node. Throws
 * FAILED_PRECONDITION if the image has no layers or too many, and RESOURCE_EXHAUSTED if the document is too large.
 */
export function builtDocument(image: BuiltImage): Uint8Array {
  const layerCount = image.layers.length;
  if (layerCount === 0) {
    throw failedPrecondition('the image would have no files', {
      help: 'add an instruction that creates files, such as COPY',
    });
  }
  if (layerCount > MAX_LAYERS) {
    throw failedPrecondition(`the image would have ${layerCount} layers, the limit is ${MAX_LAYERS}`, {
      help: 'combine several RUN instructions into one',
    });
  }
  const baseDocument = image.base === null ? {} : asRecord(parseJson(image.base, 'the base'), 'the base');
  const history = Array.isArray(baseDocument.history) ? baseDocument.history : [];
  const author = image.author || (typeof baseDocument.author === 'string' ? baseDocument.author : '');
  return encodeWithinLimit({
    ...createdField(image.createdAtMs),
    ...(author === '' ? {} : { author }),
    architecture: image.architecture,
    ...(image.variant === '' ? {} : { variant: image.variant }),
    os: image.os,
    ...(typeof baseDocument['os.version'] === 'string' ? { 'os.version': baseDocument['os.version'] } : {}),
    config: configRecord(image.config),
    rootfs: { type: 'layers', diff_ids: image.layers },
    history: [...history, ...image.history.map(historyRecord)],
  });
}
