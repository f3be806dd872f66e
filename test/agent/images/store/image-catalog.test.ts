import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  addImage,
  findImage,
  type ImageCatalog,
  listImages,
  showImage,
} from '../../../../agent/images/store/core/image-catalog.ts';
import {
  encodeReferenceFile,
  parseReferenceFile,
} from '../../../../agent/images/store/core/reference-file.ts';
import { type ImageUsers, planPrune, planRemoval } from '../../../../agent/images/store/core/removal-plan.ts';
import { EMPTY_IMAGE_CONFIG } from '../../../../agent/images/store/image-config.ts';
import type { Image, PruneRequest } from '../../../../agent/images/store/image-store.ts';
import { image as sampleImage } from '../../../samples/image.ts';

const digest = (number: number): string => `sha256:${String(number).padStart(64, '0')}`;
const EMPTY: ImageCatalog = { images: new Map(), records: new Map(), references: new Map() };
const UNUSED: ImageUsers = { inUse: () => false, isHeld: () => false };

function image(number: number, labels: Readonly<Record<string, string>> = {}): Image {
  return sampleImage({
    id: digest(number),
    createdAtMs: number,
    sizeBytes: 1,
    config: { ...EMPTY_IMAGE_CONFIG, labels },
    layers: [digest(900 + number)],
  });
}

interface Options {
  readonly digests?: readonly string[];
  readonly manifests?: readonly string[];
  readonly origin?: 'local' | 'registry';
  readonly isIntermediate?: boolean;
  readonly atMs?: number;
}

function add(
  catalog: ImageCatalog,
  added: Image,
  references: readonly string[],
  extra: Options = {},
): ImageCatalog {
  const { digests = [], manifests = [], origin = 'registry', isIntermediate = false, atMs = 5 } = extra;
  return addImage(catalog, { image: added, references, digests, manifests, origin, isIntermediate }, atMs);
}

describe('an image can be found', () => {
  const pulled = { digests: [`web@${digest(51)}`], manifests: [digest(50), digest(51)] };
  const catalog = add(EMPTY, image(1), ['web:1'], pulled);

  it('by name and digest, with or without a tag, by the digest of a manifest, and by ID', () => {
    const texts = [
      'web:1',
      `web@${digest(51)}`,
      `web:1@${digest(51)}`,
      `web:gone@${digest(51)}`,
      `registry.example/other@${digest(50)}`,
      `web@${digest(1)}`,
      digest(50),
      digest(1),
    ];
    for (const text of texts) assert.equal(findImage(catalog, text), digest(1), text);
  });

  it('by no other digest, even with its own name', () => {
    assert.throws(() => findImage(catalog, `web:1@${digest(52)}`), { code: 'NOT_FOUND' });
    assert.throws(() => findImage(catalog, digest(52)), { code: 'NOT_FOUND' });
  });

  it('by the digest of an index that contains it, if it was added last', () => {
    const both = add(catalog, image(2), [], { manifests: [digest(51)], atMs: 6 });
    assert.equal(findImage(both, `web@${digest(51)}`), digest(2));
  });
});

describe('an image that is added again', () => {
  it('keeps its names and digests, and shows which names are local', () => {
    const first = add(EMPTY, image(1), ['web:1'], { digests: ['web@a'], atMs: 5 });
    const second = add(first, image(1), ['mine:1'], {
      digests: ['web@b', 'web@a'],
      origin: 'local',
      atMs: 9,
    });
    const shown = showImage(second, digest(1));
    assert.deepEqual(shown.references, ['mine:1', 'web:1']);
    assert.deepEqual(shown.localReferences, ['mine:1']);
    assert.deepEqual(shown.digests, ['web@b', 'web@a']);
    assert.equal(shown.lastUsedAtMs, 9);
    assert.equal(second.records.get(digest(1))?.addedAtMs, 5);
  });

  it('changes from an intermediate build step to an image, but not back', () => {
    const step = add(EMPTY, image(1), [], { isIntermediate: true });
    assert.deepEqual(listImages(step), []);
    assert.equal(findImage(step, digest(1)), digest(1));
    const whole = add(step, image(1), ['web:1']);
    assert.equal(listImages(add(whole, image(1), [], { isIntermediate: true })).length, 1);
  });
});

describe('the removal of an image by digest or name', () => {
  it('removes only the digest if the image has names, and otherwise the image', () => {
    const pulled = { digests: [`web@${digest(51)}`] };
    const named = add(EMPTY, image(1), ['web:1'], pulled);
    const { catalog, removed } = planRemoval(named, `web@${digest(51)}`, { force: false, ...UNUSED });
    assert.deepEqual(removed, { untagged: [`web@${digest(51)}`], deleted: [] });
    assert.deepEqual(showImage(catalog, digest(1)).digests, []);
    const unnamed = add(EMPTY, image(1), [], pulled);
    assert.deepEqual(planRemoval(unnamed, `web@${digest(51)}`, { force: false, ...UNUSED }).removed, {
      untagged: [`web@${digest(51)}`],
      deleted: [digest(1), digest(901)],
    });
  });

  it('removes the digests of a repository with its last tag', () => {
    const digests = [`web@${digest(51)}`, `hive/web@${digest(51)}`];
    const named = add(EMPTY, image(1), ['web:1', 'web:2', 'hive/web:1'], { digests });
    const first = planRemoval(named, 'web:1', { force: false, ...UNUSED });
    assert.deepEqual(first.removed, { untagged: ['web:1'], deleted: [] });
    const second = planRemoval(first.catalog, 'web:2', { force: false, ...UNUSED });
    assert.deepEqual(second.removed, { untagged: ['web:2', `web@${digest(51)}`], deleted: [] });
    assert.deepEqual(showImage(second.catalog, digest(1)).digests, [`hive/web@${digest(51)}`]);
  });

  it('removes the digests with the last name', () => {
    const named = add(EMPTY, image(1), ['web:1'], { digests: [`web@${digest(51)}`] });
    assert.deepEqual(planRemoval(named, 'web:1', { force: false, ...UNUSED }).removed.untagged, [
      'web:1',
      `web@${digest(51)}`,
    ]);
  });

  it('is refused while a transfer reads the image, also with force', () => {
    const named = add(EMPTY, image(1), ['web:1']);
    const usage = { inUse: () => false, isHeld: () => true };
    assert.throws(() => planRemoval(named, 'web:1', { force: true, ...usage }), {
      code: 'FAILED_PRECONDITION',
      message: /being transferred or saved/,
    });
  });
});

describe('the removal of unused images', () => {
  const named = add(EMPTY, image(1, { tier: 'web', old: '' }), ['web:1']);
  const dangling = add(named, image(2, { tier: 'db' }), [], { digests: [`db@${digest(51)}`] });
  const catalog = add(dangling, image(3), [], { isIntermediate: true });
  const prune = (request: Partial<PruneRequest>, users = UNUSED): readonly string[] =>
    planPrune(catalog, { all: false, untilMs: 0, labels: [], ...request }, users);

  it('removes images without names, or all with `all`, but no build steps', () => {
    assert.deepEqual(prune({}), [digest(2)]);
    assert.deepEqual(prune({ all: true }), [digest(2), digest(1)]);
  });

  it('can be limited to older images and labels', () => {
    assert.deepEqual(prune({ all: true, untilMs: 2 }), [digest(1)]);
    const expectations: readonly (readonly [readonly string[], readonly number[]])[] = [
      [['tier'], [2, 1]],
      [['tier=web'], [1]],
      [['!tier=web'], [2]],
      [['!tier'], []],
      [['tier', 'old'], [1]],
      [['old='], [1]],
      [['toString'], []],
    ];
    for (const [labels, numbers] of expectations) {
      assert.deepEqual(prune({ all: true, labels }), numbers.map(digest), labels.join());
    }
  });

  it('keeps images that are in use or being transferred', () => {
    assert.deepEqual(prune({ all: true }, { ...UNUSED, inUse: (id) => id === digest(1) }), [digest(2)]);
    assert.deepEqual(prune({ all: true }, { ...UNUSED, isHeld: (id) => id === digest(2) }), [digest(1)]);
  });
});

describe('references.json', () => {
  it('has the same content after it is written and parsed', () => {
    const extra = { digests: [`web@${digest(51)}`], manifests: [digest(51)], isIntermediate: true };
    const { records, references } = add(add(EMPTY, image(1), ['web:1']), image(2), ['a:1', 'b:1'], extra);
    assert.deepEqual(parseReferenceFile(encodeReferenceFile({ records, references })), {
      records,
      references,
    });
  });

  it('is refused if its version is newer, or if it contains a path as digest', () => {
    const parse = (file: object) => () => parseReferenceFile(Buffer.from(JSON.stringify(file)));
    assert.throws(parse({ version: 3, images: {}, references: {} }), /version 3/);
    assert.throws(parse({ version: 2, images: { '../x': {} }, references: {} }), /in place of a digest/);
    const image = { [digest(1)]: { manifests: ['../x'] } };
    assert.throws(parse({ version: 2, images: image, references: {} }), /in place of a digest/);
  });
});
