import { nodeName } from '../../lib/cluster/nodes.ts';
import type { Node, NodeImage } from '../../lib/domain/objects.ts';
import { shortId } from '../../lib/identifiers.ts';
import { matchesNamePattern } from '../../lib/images/name-pattern.ts';
import { matchesLabel } from '../../lib/text/labels.ts';
import { formatAgo, formatByteSize } from '../../lib/text/units.ts';
import type { ImageHistoryEntry, ImageMessage, VerifyImagesMessage } from '../../proto/messages.ts';
import {
  agoColumn,
  type Column,
  createdAtColumn,
  type FilterTests,
  formatList,
  isTable,
  type ListFormat,
  type RawLines,
} from './list.ts';
import { ellipsis } from './table.ts';

const NONE = '<none>';
const NOT_COUNTED = 'N/A';

/** An image with one of its names; without a name, all parts are `<none>`. */
export interface ImageRow {
  readonly image: ImageMessage;
  readonly repository: string;
  readonly tag: string;
  /** The digest in the repository's registry. */
  readonly digest: string;
}

function repositoryOfName(name: string): string {
  const withoutDigest = name.split('@')[0] ?? '';
  const colon = withoutDigest.lastIndexOf(':');
  // A colon before the last slash belongs to the port of a registry.
  return colon <= withoutDigest.lastIndexOf('/') ? withoutDigest : withoutDigest.slice(0, colon);
}

function splitName(name: string): { readonly repository: string; readonly tag: string } {
  const repository = repositoryOfName(name);
  const tag = name.split('@')[0]?.slice(repository.length + 1);
  return { repository: repository || NONE, tag: tag || NONE };
}

function namedRows(image: ImageMessage): readonly ImageRow[] {
  const digestOf = (repository: string) =>
    image.digests.find((digest) => repositoryOfName(digest) === repository)?.split('@')[1] ?? NONE;
  const tagged = image.references.map((reference) => {
    const { repository, tag } = splitName(reference);
    return { image, repository, tag, digest: digestOf(repository) };
  });
  // An image pulled by digest has a repository but no tag.
  const others = image.digests
    .map(repositoryOfName)
    .filter((name) => !tagged.some((row) => row.repository === name));
  const untagged = [...new Set(others)].map((repository) => ({
    image,
    repository,
    tag: NONE,
    digest: digestOf(repository),
  }));
  return [...tagged, ...untagged];
}

/** Returns a row for each name of every image, newest first. */
export function imageRows(images: readonly ImageMessage[]): readonly ImageRow[] {
  return [...images]
    .sort((left, right) => right.createdAtMs - left.createdAtMs)
    .flatMap((image) => {
      const rows = namedRows(image);
      return rows.length === 0 ? [{ image, repository: NONE, tag: NONE, digest: NONE }] : rows;
    });
}

/** The columns of the table; other fields are only for templates. */
const TABLE_FIELDS = ['Repository', 'Tag', 'ID', 'CreatedSince', 'Size'];

function imageColumns(nowMs: number, noTrunc: boolean): readonly Column<ImageRow>[] {
  return [
    { title: 'REPOSITORY', field: 'Repository', cell: ({ repository }) => repository },
    { title: 'TAG', field: 'Tag', cell: ({ tag }) => tag },
    { title: 'DIGEST', field: 'Digest', cell: ({ digest }) => digest },
    { title: 'IMAGE ID', field: 'ID', cell: ({ image }) => (noTrunc ? image.id : shortId(image.id)) },
    agoColumn('CREATED', 'CreatedSince', nowMs, ({ image }) => image.createdAtMs),
    createdAtColumn(({ image }) => image.createdAtMs),
    { title: 'SIZE', field: 'Size', cell: ({ image }) => formatByteSize(image.sizeBytes) },
    ...['Containers', 'SharedSize', 'UniqueSize'].map((field) => ({
      title: field.replace('Size', ' Size').toUpperCase(),
      field,
      cell: () => NOT_COUNTED,
    })),
  ];
}

function rawImage(digests: boolean): RawLines {
  return {
    repository: 'Repository',
    tag: 'Tag',
    ...(digests ? { digest: 'Digest' } : {}),
    image_id: 'ID',
    created_at: 'CreatedAt',
    virtual_size: 'Size',
  };
}

export interface ImageListChoices extends ListFormat {
  /** True to show full IDs. */
  readonly noTrunc: boolean;
  readonly digests: boolean;
}

export function formatImages(rows: readonly ImageRow[], choices: ImageListChoices, nowMs: number): string {
  const columns = imageColumns(nowMs, choices.noTrunc);
  const shown = choices.digests ? [...TABLE_FIELDS, 'Digest'] : TABLE_FIELDS;
  const chosen = isTable(choices) ? columns.filter(({ field }) => shown.includes(field)) : columns;
  const raw = rawImage(choices.digests);
  return formatList(
    chosen,
    rows,
    choices,
    ({ image }) => (choices.noTrunc ? image.id : shortId(image.id)),
    raw,
  );
}

function hasName(row: ImageRow, glob: string): boolean {
  const { repository, tag, digest } = row;
  return [repository, `${repository}:${tag}`, `${repository}@${digest}`].some((name) =>
    matchesNamePattern(name, glob),
  );
}

function matchesReference({ image, repository, tag }: ImageRow, value: string): boolean {
  const isIdStart = /^(?:sha256:)?[0-9a-f]{3,64}$/.test(value);
  return (
    `${repository}:${tag}` === value ||
    `${repository}:${tag}` === `${value}:latest` ||
    (isIdStart && image.id.replace(/^sha256:/, '').startsWith(value.replace(/^sha256:/, '')))
  );
}

/** Returns the filters of `image ls`. `before` and `since` look up their image in `all`. */
export function imageFilters(all: readonly ImageRow[]): FilterTests<ImageRow> {
  const createdAtMsOf = (value: string) => all.find((row) => matchesReference(row, value))?.image.createdAtMs;
  return {
    dangling: ({ image }, value) => (image.references.length === 0) === /^(?:true|1)$/.test(value),
    reference: hasName,
    label: ({ image }, value) => matchesLabel(image.config.labels, value),
    before: ({ image }, value) => image.createdAtMs < (createdAtMsOf(value) ?? Number.NEGATIVE_INFINITY),
    since: ({ image }, value) => image.createdAtMs > (createdAtMsOf(value) ?? Number.POSITIVE_INFINITY),
  };
}

/** Returns an image for `image inspect`: Skep's fields, and some of them again under Docker's field names. */
export function inspectedImage(image: ImageMessage) {
  return {
    ...image,
    RepoTags: image.references,
    RepoDigests: image.digests,
    Created: new Date(image.createdAtMs).toISOString(),
    Size: image.sizeBytes,
    RootFS: { Type: 'layers', Layers: image.layers },
  };
}

const MAX_CREATED_BY_LENGTH = 45;
const MISSING = '<missing>';

interface HistoryChoices extends ListFormat {
  readonly noTrunc: boolean;
  /** True for human readable sizes and times. */
  readonly human: boolean;
}

/** Formats the list of `image history`, newest layer first. */
export function formatHistory(
  entries: readonly ImageHistoryEntry[],
  choices: HistoryChoices,
  nowMs: number,
): string {
  const { noTrunc, human } = choices;
  const idOf = ({ imageId }: ImageHistoryEntry) =>
    imageId === '' ? MISSING : noTrunc ? imageId : shortId(imageId);
  const timeText = ({ createdAtMs }: ImageHistoryEntry) => new Date(createdAtMs).toISOString();
  const columns: readonly Column<ImageHistoryEntry>[] = [
    { title: 'IMAGE', field: 'ID', cell: idOf },
    {
      title: human ? 'CREATED' : 'CREATED AT',
      field: human ? 'CreatedSince' : 'CreatedAt',
      cell: (entry) => (human ? formatAgo(entry.createdAtMs, nowMs) : timeText(entry)),
    },
    {
      title: 'CREATED BY',
      field: 'CreatedBy',
      cell: ({ createdBy }) => (noTrunc ? createdBy : ellipsis(createdBy, MAX_CREATED_BY_LENGTH)),
    },
    {
      title: 'SIZE',
      field: 'Size',
      cell: ({ sizeBytes }) => (human ? formatByteSize(sizeBytes) : String(sizeBytes)),
    },
    { title: 'COMMENT', field: 'Comment', cell: ({ comment }) => comment },
  ];
  const more: Column<ImageHistoryEntry> = human
    ? { title: 'CREATED AT', field: 'CreatedAt', cell: timeText }
    : { title: 'CREATED', field: 'CreatedSince', cell: (entry) => formatAgo(entry.createdAtMs, nowMs) };
  return formatList(isTable(choices) ? columns : [...columns, more], entries, choices, idOf);
}

type VerifiedLayer = VerifyImagesMessage['layer'];

/** Formats the list of `image verify`; with `quiet` only the digests of corrupt content. */
export function formatVerified(
  layers: readonly VerifiedLayer[],
  choices: ListFormat & { readonly noTrunc: boolean },
): string {
  const columns: readonly Column<VerifiedLayer>[] = [
    {
      title: 'DIGEST',
      field: 'Digest',
      cell: ({ digest }) => (choices.noTrunc ? digest : shortId(digest)),
    },
    { title: 'STATE', field: 'State', cell: ({ ok }) => (ok ? 'ok' : 'damaged') },
    { title: 'IMAGES', field: 'Images', cell: ({ references }) => references.join(', ') },
    { title: 'PROBLEM', field: 'Problem', cell: ({ problem }) => problem },
  ];
  const shown = choices.quiet === true ? layers.filter(({ ok }) => !ok) : layers;
  return formatList(columns, shown, choices, ({ digest }) => digest);
}

/** An image with one of its names, and the nodes that have it. */
interface ClusterImageRow {
  readonly repository: string;
  readonly tag: string;
  readonly imageId: string;
  readonly sizeBytes: number;
  /** Sorted by name. */
  readonly hostnames: readonly string[];
  readonly nodeCount: number;
}

/** The NODES column names at most this many nodes. */
const MAX_NAMED = 5;

/** Returns the images of all nodes: a row for each name and image, sorted by name. */
export function clusterImageRows(nodes: readonly Node[]): readonly ClusterImageRow[] {
  const found = new Map<
    string,
    { readonly name: string; readonly image: NodeImage; readonly hostnames: string[] }
  >();
  for (const node of nodes) {
    for (const image of node.description?.images ?? []) {
      for (const name of image.references.length === 0 ? [''] : image.references) {
        const key = `${name} ${image.imageId}`;
        const known = found.get(key) ?? { name, image, hostnames: [] };
        known.hostnames.push(nodeName(node));
        found.set(key, known);
      }
    }
  }
  return [...found]
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([, { name, image, hostnames }]) => ({
      ...splitName(name),
      imageId: image.imageId,
      sizeBytes: image.sizeBytes,
      hostnames: hostnames.sort(),
      nodeCount: nodes.length,
    }));
}

function nodesText({ hostnames, nodeCount }: ClusterImageRow): string {
  if (hostnames.length === nodeCount && nodeCount > 1) return `all ${nodeCount}`;
  const named = hostnames.slice(0, MAX_NAMED).join(', ');
  const more = hostnames.length > MAX_NAMED ? ', …' : '';
  return `${hostnames.length} of ${nodeCount}: ${named}${more}`;
}

export function clusterImageColumns(noTrunc: boolean): readonly Column<ClusterImageRow>[] {
  return [
    { title: 'REPOSITORY', field: 'Repository', cell: ({ repository }) => repository },
    { title: 'TAG', field: 'Tag', cell: ({ tag }) => tag },
    { title: 'IMAGE ID', field: 'ID', cell: ({ imageId }) => (noTrunc ? imageId : shortId(imageId)) },
    { title: 'SIZE', field: 'Size', cell: ({ sizeBytes }) => formatByteSize(sizeBytes) },
    { title: 'NODES', field: 'Nodes', cell: nodesText },
  ];
}

export const clusterImageFilters: FilterTests<ClusterImageRow> = {
  reference: ({ repository, tag }, value) => value === repository || value === `${repository}:${tag}`,
  node: ({ hostnames }, value) => hostnames.includes(value),
};
