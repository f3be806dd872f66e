import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Node, NodeDescription } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { locateImage } from '../../../manager/images/locate-image.ts';
import { node, nodeImage, WEB_1, WEB_2 } from '../api/cluster-samples.ts';

const MANIFEST = `sha256:${'a'.repeat(64)}`;
const PORT = 7946;

function holder(id: string, description: Partial<NodeDescription> = {}, changes: Partial<Node> = {}): Node {
  const { spec: _, description: __, ...rest } = changes;
  const images = [{ ...nodeImage(WEB_1, 'web:1'), digests: [`registry.example/web@${MANIFEST}`] }];
  const own = { images, dataPathAddress: `10.0.0.${id.length}`, transferPort: PORT, ...description };
  return node(id, { ...rest, description: own });
}

function locate(
  nodes: readonly Node[],
  wanted: { digest?: string; reference?: string },
  caller = '',
  turn = 0,
) {
  const view = { cluster: undefined, nodes: new Map(nodes.map((each) => [each.id, each])) };
  return locateImage(view, { digest: '', reference: '', ...wanted }, caller, turn);
}

function idsOf(...words: Parameters<typeof locate>): readonly string[] {
  return locate(...words).map(({ nodeId }) => nodeId);
}

describe('locateImage', () => {
  it('finds an image by its id, the digest of its manifest, and its name', () => {
    const nodes = [holder('a'), holder('bb', { images: [nodeImage(WEB_2, 'web:2')] })];
    assert.deepEqual(idsOf(nodes, { digest: WEB_1 }), ['a']);
    assert.deepEqual(idsOf(nodes, { digest: MANIFEST }), ['a']);
    assert.deepEqual(idsOf(nodes, { reference: 'docker.io/library/web:2' }), ['bb']);
    assert.deepEqual(idsOf(nodes, { digest: `sha256:${'9'.repeat(64)}` }), []);
  });

  it('lists other processors last, and not at all for an earlier version, which would take their copy', () => {
    const sources = [holder('arm', { architecture: 'arm64' }), holder('same', { architecture: 'amd64' })];
    const found = (logFormat: number, digest: string) =>
      idsOf([...sources, holder('me', { architecture: 'amd64', logFormat })], { digest }, 'me');
    assert.deepEqual(found(9, MANIFEST), ['same', 'arm']);
    assert.deepEqual(found(8, MANIFEST), ['same']);
    assert.deepEqual(found(8, WEB_1), ['arm', 'same']);
  });

  it('prefers the digest over the name', () => {
    const nodes = [holder('a'), holder('bb', { images: [nodeImage(WEB_2, 'web:1')] })];
    assert.deepEqual(idsOf(nodes, { digest: WEB_1, reference: 'web:1' }), ['a']);
  });

  it('returns the address at which other nodes reach each node', () => {
    const from = (address: string) => ({ status: { state: 'ready', message: '', address } as const });
    const addresses = [
      holder('a', {}, from('192.0.2.9')),
      holder('bb', { dataPathAddress: '' }, from('192.0.2.9')),
      holder('ccc', { dataPathAddress: 'fd00::1' }),
    ];
    assert.deepEqual(
      locate(addresses, { digest: WEB_1 }).map(({ address, hostname }) => [hostname, address]),
      [
        ['a', `10.0.0.1:${PORT}`],
        ['bb', `192.0.2.9:${PORT}`],
        ['ccc', `[fd00::1]:${PORT}`],
      ],
    );
  });

  it('excludes the requesting node, nodes that are down, and nodes that cannot send images', () => {
    const { transferPort: _, ...gives } = holder('mute').description ?? {};
    const nodes = [
      holder('asks'),
      holder('down', {}, { status: { state: 'down', message: '', address: '' } }),
      node('mute', { description: gives }),
      holder('nowhere', { dataPathAddress: '' }),
      holder('good'),
    ];
    assert.deepEqual(idsOf(nodes, { digest: WEB_1 }, 'asks'), ['good']);
  });

  it('starts with another node in each turn, and returns at most sixteen', () => {
    const nodes = Array.from({ length: 20 }, (_, count) => holder(`n${count}`));
    const firsts = nodes.map((_, turn) => idsOf(nodes, { digest: WEB_1 }, '', turn)[0]);
    assert.deepEqual(
      firsts,
      nodes.map(({ id }) => id),
    );
    const named = idsOf(nodes, { digest: WEB_1 }, '', 10);
    assert.deepEqual([named.length, new Set(named).size], [16, 16]);
  });

  it('refuses an invalid name', () => {
    assert.throws(
      () => locate([], { reference: 'Not A Name' }),
      (thrown) => thrown instanceof SkepError && thrown.code === 'INVALID_ARGUMENT',
    );
  });
});
