import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ContainerSpec } from '../../../../lib/domain/container-spec.ts';
import type { NodeImage } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';
import {
  type PinningFacts,
  pinContainer,
  type RegistryAnswer,
  referenceToResolve,
} from '../../../../manager/rules/images/image-pinning.ts';
import { openApi } from '../../api/api-store.ts';
import { node, nodeImage, taskSpec, WEB_1, WEB_2 } from '../../api/cluster-samples.ts';

const DIGEST = `sha256:${'d'.repeat(64)}`;
const OTHER = `sha256:${'e'.repeat(64)}`;
const pulled = (imageId: string, reference: string, digest: string): NodeImage => ({
  ...nodeImage(imageId, reference),
  localReferences: [],
  digests: [digest],
});
const container = (image: string, changes: Partial<ContainerSpec> = {}): ContainerSpec => ({
  ...taskSpec().container,
  image,
  ...changes,
});
const found = (reference: string): RegistryAnswer => ({ kind: 'digest', reference, digest: DIGEST });
const failed = (reference: string): RegistryAnswer => ({ kind: 'failed', reference, reason: 'it is away' });

const NODES = [
  node('n1', { description: { images: [nodeImage(WEB_1, 'web:1'), pulled(WEB_2, 'db:5', `db@${OTHER}`)] } }),
  node('n2', { description: { images: [] } }),
];

interface Row {
  readonly title: string;
  readonly asked: ContainerSpec;
  readonly facts?: PinningFacts;
  /** The reference for which the manager asks a registry. */
  readonly question: string | null;
  readonly image: string;
  readonly imageId?: string;
  readonly warnings?: readonly RegExp[];
}

const WARNING =
  /^image app:1 could not be accessed on a registry to record its digest: it is away\. Each node will access app:1 independently, possibly leading to different nodes running different versions of the image$/;
const PINNED = container(`web:2@${DIGEST}`);
const OPEN = container('app:1');

const ROWS: readonly Row[] = [
  {
    title: 'keeps a digest that the user specified',
    asked: container(`web:1@${OTHER}`),
    question: null,
    image: `web:1@${OTHER}`,
  },
  {
    title: 'uses a specified image id, even if the name belongs to another image',
    asked: container('web:1', { imageId: WEB_2 }),
    facts: { before: container('web:1', { imageId: WEB_1 }) },
    question: null,
    image: 'web:1',
    imageId: WEB_2,
  },
  {
    title: 'ignores an image id that belongs to the previous name',
    asked: container('web:1', { imageId: WEB_2 }),
    facts: { before: container('db:5', { imageId: WEB_2 }) },
    question: null,
    image: 'web:1',
    imageId: WEB_1,
  },
  {
    title: 'pins an image by id if a user named it on a node',
    asked: container('web:1'),
    question: null,
    image: 'web:1',
    imageId: WEB_1,
  },
  {
    title: 'accepts the id of an image on a node',
    asked: container(WEB_1),
    question: null,
    image: WEB_1,
    imageId: WEB_1,
  },
  {
    title: 'asks the registry for an image that a node pulled',
    asked: container('db:5'),
    facts: { answer: found('db:5') },
    question: 'db:5',
    image: `db:5@${DIGEST}`,
  },
  {
    title: 'uses the digest that a node pulled if the registry does not respond',
    asked: container('db:5'),
    facts: { answer: failed('db:5') },
    question: 'db:5',
    image: `db:5@${OTHER}`,
    warnings: [/db:5 could not be accessed.*it is away\. Using the image that 1 node pulled earlier/],
  },
  {
    title: 'does not pin an image if no registry responds and no node has it',
    asked: OPEN,
    facts: { answer: failed('app:1') },
    question: 'app:1',
    image: 'app:1',
    warnings: [WARNING],
  },
  {
    title: 'lists other tags on the nodes in the warning',
    asked: container('web:9'),
    facts: { answer: failed('web:9') },
    question: 'web:9',
    image: 'web:9',
    warnings: [/the nodes have web:1\. /],
  },
  {
    title: 'does not change the reference before the registry is asked',
    asked: OPEN,
    question: 'app:1',
    image: 'app:1',
  },
  {
    title: 'ignores a response for another image',
    asked: OPEN,
    facts: { answer: found('app:2') },
    question: 'app:1',
    image: 'app:1',
  },
  {
    title: 'keeps an existing digest',
    asked: PINNED,
    facts: { before: PINNED },
    question: null,
    image: PINNED.image,
  },
  {
    title: 'keeps an existing image id, even if the name now belongs to another image',
    asked: container('web:1', { imageId: WEB_2 }),
    facts: { before: container('web:1', { imageId: WEB_2 }) },
    question: null,
    image: 'web:1',
    imageId: WEB_2,
  },
  {
    title: 'replaces an existing image id in a forced update',
    asked: container('web:1', { imageId: WEB_2 }),
    facts: { before: container('web:1', { imageId: WEB_2 }), isForced: true },
    question: null,
    image: 'web:1',
    imageId: WEB_1,
  },
  {
    title: 'asks the registry again if the user specifies the tag without its digest',
    asked: container('web:2'),
    facts: { before: PINNED, answer: found('web:2') },
    question: 'web:2',
    image: `web:2@${DIGEST}`,
  },
  {
    title: 'does not pin an unchanged reference that was not pinned before',
    asked: OPEN,
    facts: { before: OPEN },
    question: null,
    image: 'app:1',
  },
  {
    title: 'pins such a reference in a forced update',
    asked: OPEN,
    facts: { before: OPEN, isForced: true, answer: found('app:1') },
    question: 'app:1',
    image: `app:1@${DIGEST}`,
  },
  {
    title: 'keeps an existing digest in a forced update',
    asked: PINNED,
    facts: { before: PINNED, isForced: true },
    question: null,
    image: PINNED.image,
  },
  {
    title: 'removes the digest with policy "always"',
    asked: container(`web:2@${DIGEST}`, { imagePolicy: 'always' }),
    facts: { before: PINNED },
    question: null,
    image: 'web:2',
  },
  {
    title: 'pins the image when policy "always" is removed',
    asked: OPEN,
    facts: { before: { ...OPEN, imagePolicy: 'always' }, answer: found('app:1') },
    question: 'app:1',
    image: `app:1@${DIGEST}`,
  },
  {
    title: 'asks the registry with policy "track", even if a user named an image so',
    asked: container('web:1', { imageId: WEB_1, imagePolicy: 'track' }),
    facts: { before: container('web:1', { imageId: WEB_1 }), answer: found('web:1') },
    question: 'web:1',
    image: `web:1@${DIGEST}`,
  },
  {
    title: 'uses the image on the nodes with policy "track" if the registry does not respond',
    asked: container('web:1', { imagePolicy: 'track' }),
    facts: { answer: failed('web:1') },
    question: 'web:1',
    image: 'web:1',
    imageId: WEB_1,
    warnings: [/Using the image on the nodes/],
  },
];

describe('pinContainer', () => {
  for (const { title, asked, facts = {}, question, image, imageId, warnings = [] } of ROWS) {
    it(`${title}`, async () => {
      const view = (await openApi(...NODES)).store.view();
      assert.equal(referenceToResolve(view, asked, facts), question);
      const pinned = pinContainer(view, asked, facts);
      assert.equal(pinned.container.image, image);
      assert.equal(pinned.container.imageId, imageId);
      assert.equal(pinned.warnings.length, warnings.length, pinned.warnings.join('\n'));
      for (const [at, warning] of warnings.entries()) assert.match(pinned.warnings[at] ?? '', warning);
    });
  }

  it('selects the image that got the name last, even if most nodes have another one', async () => {
    const named = (imageId: string, namedAtMs: number) =>
      node(`n${imageId}${namedAtMs}`, {
        description: { images: [{ ...nodeImage(imageId, 'web:1'), localNamedAtMs: [namedAtMs] }] },
      });
    const pinned = async (...nodes: readonly ReturnType<typeof node>[]) => {
      const { container: result, warnings } = pinContainer(
        (await openApi(...nodes)).store.view(),
        container('web:1'),
      );
      return [result.imageId, warnings];
    };
    assert.deepEqual(await pinned(named(WEB_1, 10), named(WEB_2, 20)), [WEB_2, []]);
    const copies = [10, 10, 10].map((namedAtMs, at) => ({ ...named(WEB_1, namedAtMs), id: `copy${at}` }));
    assert.deepEqual(await pinned(...copies, named(WEB_2, 20)), [WEB_2, []]);
    const unknown = [0, 0].map((namedAtMs, at) => ({ ...named(WEB_1, namedAtMs), id: `old${at}` }));
    assert.deepEqual(await pinned(...unknown, named(WEB_2, 0)), [
      WEB_1,
      [
        'web:1 is not the same image on all nodes: using the image found on 2 nodes; 1 node has a different image',
      ],
    ]);
  });

  it('refuses policies that need a tag for a reference without a tag', async () => {
    const view = (await openApi(...NODES)).store.view();
    for (const imagePolicy of ['track', 'always'] as const) {
      assert.throws(
        () => pinContainer(view, container(`web@${DIGEST}`, { imagePolicy })),
        (error: SkepError) => error instanceof SkepError && error.code === 'INVALID_ARGUMENT',
      );
    }
  });
});
