import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { isLocalContainerId } from '../../../agent/containers/core/container-ids.ts';
import {
  freePort,
  requireFree,
  type UsedPort,
  wantedBindings,
} from '../../../agent/standalone/core/host-ports.ts';
import { findReference } from '../../../agent/standalone/find-container.ts';
import type { LocalRecord } from '../../../agent/standalone/local-context.ts';
import { localPorts } from '../../../agent/standalone/run-preparation.ts';
import { hexOf } from '../../../lib/text/units.ts';
import { requireContainerName } from '../../../lib/validation/local-container.ts';
import { madeContainer } from './model.ts';

describe('the name of a container', () => {
  it('is refused if it is too short, too long, or has characters that file names or arguments cannot have', () => {
    for (const name of ['', 'a', '-a', '.x', 'a/b', 'a b', 'x'.repeat(129)])
      assert.throws(() => requireContainerName(name), /INVALID_ARGUMENT|invalid container name/, name);
    for (const name of ['web', 'a1', 'My_web-1.x']) requireContainerName(name);
  });
});

describe('a reference to a container', () => {
  const items = [
    { id: 'ab12', name: 'web' },
    { id: 'ab34', name: 'ab12x' },
    { id: 'cd56', name: 'cd' },
    { id: 'cd78', name: 'other' },
  ];

  it('matches a name first, then an ID, then a unique prefix of an ID', () => {
    assert.equal(findReference(items, 'web').id, 'ab12');
    assert.equal(findReference(items, '/web').id, 'ab12');
    assert.equal(findReference(items, 'ab12').id, 'ab12');
    assert.equal(findReference(items, 'cd').id, 'cd56');
    assert.equal(findReference(items, 'ab3').id, 'ab34');
  });

  it('is refused if several IDs have the prefix, or if nothing matches', () => {
    assert.throws(() => findReference(items, 'ab'), { code: 'INVALID_ARGUMENT', message: /2 containers/ });
    for (const text of ['nobody', '', '/'])
      assert.throws(() => findReference(items, text), { code: 'NOT_FOUND' }, text);
  });
});

describe('the ID of a standalone container', () => {
  it('differs from the ID of a task', () => {
    assert.equal(hexOf(new Uint8Array([0, 255, 16])), '00ff10');
    assert.equal(isLocalContainerId(hexOf(new Uint8Array(32))), true);
    assert.equal(isLocalContainerId('0123456789abcdefghijklmno'), false);
  });
});

describe('a published port', () => {
  const used: UsedPort = { protocol: 'tcp', hostAddress: '', hostPort: 80, holder: 'service web' };

  it('is refused if it is in use on the same address or on all addresses, with the name of its user', () => {
    const want = (hostAddress: string, one: UsedPort) =>
      requireFree({ protocol: 'tcp', hostAddress, hostPort: 80 }, [one]);
    assert.throws(() => want('', used), { code: 'ALREADY_EXISTS', message: /in use by service web/ });
    assert.throws(() => want('10.0.0.1', used), /10\.0\.0\.1:80\/tcp/);
    assert.throws(() => want('', { ...used, hostAddress: '10.0.0.1' }));
    want('10.0.0.2', { ...used, hostAddress: '10.0.0.1' });
    want('', { ...used, protocol: 'udp' });
    want('', { ...used, hostPort: 81 });
  });

  it('is chosen from the free ports, until none is left', async () => {
    const fraction = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true });
    const ports = fc.array(fc.integer({ min: 49_153, max: 65_535 }), { maxLength: 50 });
    await fc.assert(
      fc.property(fraction, ports, (start, taken) => {
        const list = taken.map((hostPort) => ({ ...used, hostPort }));
        const found = freePort({ protocol: 'tcp', hostAddress: '' }, list, start);
        assert.ok(found !== null && found >= 49_153 && found <= 65_535 && !taken.includes(found));
      }),
    );
    const all = Array.from({ length: 65_535 - 49_153 + 1 }, (_, place) => ({
      ...used,
      hostPort: 49_153 + place,
    }));
    assert.equal(freePort({ protocol: 'tcp', hostAddress: '' }, all, 0.5), null);
    assert.equal(freePort({ protocol: 'udp', hostAddress: '' }, all, 0), 49_153);
  });

  it('stays closed for IPv6 in a container that an earlier version created', () => {
    const ports = [{ protocol: 'tcp', hostAddress: '', hostPort: 8080, containerPort: 80 }] as const;
    const current = { ...madeContainer({ name: 'no', maxRetries: 0 }), address: '169.254.16.2', ports };
    const { publishesIpv6: _new, ...earlier } = current;
    const records = [current, earlier].map((stored) => ({ stored }) as unknown as LocalRecord);
    assert.deepEqual(
      localPorts(records).map(({ hostAddress }) => hostAddress),
      ['', '0.0.0.0'],
    );
  });

  it('is added for each port that the image exposes with --publish-all', () => {
    const ports = [{ protocol: 'tcp', hostAddress: '0.0.0.0', hostPort: 8080, containerPort: 80 }] as const;
    assert.deepEqual(wantedBindings(ports, true, ['80/tcp', '53/udp', '99']), [
      ports[0],
      { protocol: 'udp', hostAddress: '', hostPort: 0, containerPort: 53 },
      { protocol: 'tcp', hostAddress: '', hostPort: 0, containerPort: 99 },
    ]);
    assert.equal(wantedBindings(ports, false, ['53/udp']).length, 1);
  });
});
