import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatDiskUsage } from '../../../cli/format/disk-usage.ts';
import {
  formatHistory,
  formatImages,
  formatVerified,
  imageFilters,
  imageRows,
  inspectedImage,
} from '../../../cli/format/image-list.ts';
import { filterRows } from '../../../cli/format/list.ts';
import { sampleImage, THEN_MS } from '../sample-objects.ts';

const DIGEST = `sha256:${'d'.repeat(64)}`;
const CHOICES = { noTrunc: false, digests: false };
const HOUR_MS = 3_600_000;

const old = sampleImage({
  id: `sha256:${'01'.repeat(32)}`,
  references: ['registry.example:5000/team/web:1', 'web:latest'],
  digests: [`registry.example:5000/team/web@${DIGEST}`],
  createdAtMs: THEN_MS - 2 * HOUR_MS,
});
const recent = sampleImage({
  id: `sha256:${'02'.repeat(32)}`,
  references: [],
  digests: [],
  createdAtMs: THEN_MS - HOUR_MS,
});
const byDigest = sampleImage({
  id: `sha256:${'03'.repeat(32)}`,
  references: [],
  digests: [`db@${DIGEST}`],
  createdAtMs: THEN_MS,
});
const rows = imageRows([old, byDigest, recent]);

function kept(...filters: readonly string[]): readonly string[] {
  return filterRows(rows, filters, imageFilters(rows)).map(({ repository, tag }) => `${repository}:${tag}`);
}

describe('the list of images', () => {
  it('has a row for each name, with the newest image first', () => {
    assert.deepEqual(
      rows.map(({ repository, tag, digest }) => [repository, tag, digest === DIGEST]),
      [
        ['db', '<none>', true],
        ['<none>', '<none>', false],
        ['registry.example:5000/team/web', '1', true],
        ['web', 'latest', false],
      ],
    );
  });

  it('shows digests only on request', () => {
    const [heading, , , row] = formatImages(rows, { ...CHOICES, digests: true }, THEN_MS).split('\n');
    assert.match(heading ?? '', /^REPOSITORY +TAG +DIGEST +IMAGE ID +CREATED +SIZE$/);
    assert.match(
      row ?? '',
      new RegExp(`^registry.example:5000/team/web +1 +${DIGEST} +010101010101 +2 hours ago`),
    );
    assert.ok(!formatImages(rows, CHOICES, THEN_MS).includes('DIGEST'));
    assert.equal(
      formatImages(rows.slice(2, 3), { ...CHOICES, format: '{{.Repository}} {{.Digest}}' }, THEN_MS),
      `registry.example:5000/team/web ${DIGEST}\n`,
    );
  });

  it('is filtered by name, with patterns that do not match slashes', () => {
    assert.deepEqual(kept('reference=web'), ['web:latest']);
    assert.deepEqual(kept('reference=w*:lat?st'), ['web:latest']);
    assert.deepEqual(kept('reference=*/team/web'), ['registry.example:5000/team/web:1']);
    assert.deepEqual(kept('reference=*/web'), []);
    assert.deepEqual(kept('reference=[v-x]eb'), ['web:latest']);
    assert.deepEqual(kept('reference=w.b'), []);
    const far = imageRows([sampleImage({ references: ['[fd00::5]:5000/app:1'], digests: [] })]);
    for (const reference of ['[fd00::5]:5000/app', '[fd00::5]:5000/*:1', '*/app']) {
      assert.equal(filterRows(far, [`reference=${reference}`], imageFilters(far)).length, 1, reference);
    }
  });

  it('is filtered by age, and by whether an image has a name', () => {
    assert.deepEqual(kept('dangling=true'), ['db:<none>', '<none>:<none>']);
    assert.deepEqual(kept('before=0202'), ['registry.example:5000/team/web:1', 'web:latest']);
    assert.deepEqual(kept('since=web'), ['db:<none>', '<none>:<none>']);
    assert.deepEqual(kept('since=web', 'before=0303'), ['<none>:<none>']);
    assert.deepEqual(kept('since=nothing'), []);
  });

  it("has an inspection with both the fields of the daemon and Docker's names", () => {
    const inspected = inspectedImage(old);
    assert.equal(inspected.id, old.id);
    assert.deepEqual(inspected.RepoTags, old.references);
    assert.deepEqual(inspected.RepoDigests, old.digests);
    assert.equal(inspected.Created, '2026-07-31T22:00:00.000Z');
  });
});

describe('the history of an image', () => {
  const entry = {
    imageId: '',
    createdAtMs: THEN_MS - HOUR_MS,
    createdBy: `RUN ${'make '.repeat(20)}`,
    sizeBytes: 12_300_000,
    comment: 'by hand',
    isEmpty: false,
  };
  const history = [{ ...entry, imageId: old.id, createdBy: 'CMD x', sizeBytes: 0 }, entry];

  it('is readable by default', () => {
    const lines = formatHistory(history, { noTrunc: false, human: true }, THEN_MS).split('\n');
    assert.match(lines[0] ?? '', /^IMAGE +CREATED +CREATED BY +SIZE +COMMENT$/);
    assert.match(lines[1] ?? '', /^010101010101 +about an hour ago +CMD x +0B +by hand$/i);
    assert.match(lines[2] ?? '', /^<missing> +about an hour ago +RUN (make ){8}…? *.*12\.3MB/i);
    assert.ok(lines[2]?.includes('…'));
  });

  it('contains exact and complete values on request', () => {
    const text = formatHistory(history, { noTrunc: true, human: false }, THEN_MS);
    assert.ok(text.includes(entry.createdBy.trimEnd()) && text.includes('12300000'));
    assert.ok(text.includes('2026-07-31T23:00:00.000Z') && text.includes(old.id));
    assert.equal(
      formatHistory(history, { noTrunc: true, human: true, quiet: true }, THEN_MS),
      `${old.id}\n<missing>\n`,
    );
  });
});

describe('the list of verified layers', () => {
  const good = { digest: DIGEST, ok: true, problem: '', references: ['web:1'] };
  const bad = {
    digest: `sha256:${'e'.repeat(64)}`,
    ok: false,
    problem: 'etc/passwd differs',
    references: ['a:1', 'b:2'],
  };

  it('shows the problem and images of each layer, and only damaged ones with -q', () => {
    const lines = formatVerified([good, bad], { noTrunc: false }).split('\n');
    assert.match(lines[1] ?? '', /^dddddddddddd +ok +web:1$/);
    assert.match(lines[2] ?? '', /^eeeeeeeeeeee +damaged +a:1, b:2 +etc\/passwd differs$/);
    assert.equal(formatVerified([good, bad], { noTrunc: false, quiet: true }), `${bad.digest}\n`);
  });
});

describe('the disk usage', () => {
  it('includes images, containers, volumes and the build cache', () => {
    const images = {
      images: 4,
      imagesInUse: 1,
      layersBytes: 2_000_000,
      reclaimableBytes: 500_000,
      buildCacheBytes: 3_000,
      buildCacheEntries: 7,
    };
    const containers = [
      { state: 'running', writableBytes: 1_000 },
      { state: 'exited', writableBytes: 3_000 },
    ] as const;
    const text = formatDiskUsage(
      {
        images,
        containers,
        volumes: [
          { isUsed: true, usedBytes: 300 },
          { isUsed: false, usedBytes: 100 },
        ],
      },
      {},
    );
    assert.deepEqual(
      text
        .trimEnd()
        .split('\n')
        .map((line) => line.split(/ {2,}/)),
      [
        ['TYPE', 'TOTAL', 'ACTIVE', 'SIZE', 'RECLAIMABLE'],
        ['Images', '4', '1', '2MB', '500kB (25%)'],
        ['Containers', '2', '1', '4kB', '3kB (75%)'],
        ['Local Volumes', '2', '1', '400B', '100B (25%)'],
        ['Build Cache', '7', '0', '3kB', '3kB (100%)'],
      ],
    );
  });
});
