import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatPlatform, normalPlatform, parsePlatform, platformRank } from '../../../lib/images/platform.ts';

const HOST = { os: 'linux', architecture: 'amd64', variant: '' };

function read(text: string): string {
  return formatPlatform(parsePlatform(text, HOST));
}

describe('a platform', () => {
  it('is refused with the reason if it is invalid', () => {
    for (const [text, message] of [
      ['', /a part is empty/],
      ['linux/', /a part is empty/],
      ['linux/*', /contains invalid characters/],
      ['a/b/c/d', /more than three parts/],
      ['solid', /unknown operating system or architecture/],
    ] as const) {
      assert.throws(() => read(text), { code: 'INVALID_ARGUMENT', message }, text);
    }
  });

  const same: readonly (readonly [written: string, means: string])[] = [
    ['linux/amd64', 'linux/amd64'],
    ['linux/constructor', 'linux/constructor'],
    ['Linux/AMD64', 'linux/amd64'],
    ['x86_64', 'linux/amd64'],
    ['linux/x86-64', 'linux/amd64'],
    ['linux/amd64/v1', 'linux/amd64'],
    ['linux/amd64/v3', 'linux/amd64/v3'],
    ['arm64', 'linux/arm64'],
    ['aarch64', 'linux/arm64'],
    ['linux/arm64/v8', 'linux/arm64'],
    ['linux/arm64/8', 'linux/arm64'],
    ['linux/arm64/v9', 'linux/arm64/v9'],
    ['arm', 'linux/arm/v7'],
    ['armhf', 'linux/arm/v7'],
    ['linux/armel', 'linux/arm/v6'],
    ['linux/arm/6', 'linux/arm/v6'],
    ['i386', 'linux/386'],
    ['linux/i386/v1', 'linux/386'],
    ['linux', 'linux/amd64'],
    ['macos/arm64', 'darwin/arm64'],
    ['windows', 'windows/amd64'],
    ['linux/s390x', 'linux/s390x'],
    ['linux/unheard-of', 'linux/unheard-of'],
  ];
  for (const [written, means] of same) it(`${written} is ${means}`, () => assert.equal(read(written), means));

  it('has a canonical form', () => {
    for (const [written] of same) {
      const once = parsePlatform(written, HOST);
      assert.deepEqual(normalPlatform(once), once);
      assert.equal(read(formatPlatform(once)), formatPlatform(once));
    }
  });

  it('supports itself first, then earlier variants and 32 bits, but no later variants', () => {
    const order = (machine: string, ...offered: readonly string[]) => {
      const ranks = offered.map((text) =>
        platformRank(parsePlatform(machine, HOST), parsePlatform(text, HOST)),
      );
      assert.deepEqual(
        ranks,
        ranks.toSorted((left, right) => (left ?? 99) - (right ?? 99)),
        machine,
      );
      return ranks.filter((rank) => rank !== undefined).length;
    };
    assert.equal(order('amd64', 'amd64', '386', 'linux/amd64/v2'), 2);
    assert.equal(order('linux/amd64/v3', 'linux/amd64/v3', 'linux/amd64/v2', 'amd64', '386'), 4);
    assert.equal(
      order('arm64', 'arm64', 'linux/arm/v8', 'armhf', 'armel', 'linux/arm/v5', 'linux/arm64/v9'),
      5,
    );
    assert.equal(
      order('linux/arm64/v9', 'linux/arm64/v9', 'linux/arm64/v8.5', 'arm64', 'arm', 'linux/arm64/v9.1'),
      4,
    );
    assert.equal(order('armel', 'armel', 'linux/arm/v5', 'armhf', 'arm64'), 2);
    assert.equal(order('s390x', 's390x', 'amd64'), 1);
    assert.equal(order('386', '386', 'amd64'), 1);
  });
});
