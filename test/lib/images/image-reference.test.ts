import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  formatReference,
  isDigest,
  parseReference,
  repositoryOf,
} from '../../../lib/images/image-reference.ts';
import { refusalOf } from '../../harness/refusal.ts';
import { textOf } from '../../harness/text-of.ts';

const HEX = '0123456789abcdef'.repeat(4);
const DIGEST = `sha256:${HEX}`;

describe('an image reference', () => {
  const complete: readonly (readonly [string, string])[] = [
    ['web', 'web:latest'],
    ['web:1.2_x-3', 'web:1.2_x-3'],
    ['library/web', 'web:latest'],
    ['docker.io/web', 'web:latest'],
    ['docker.io/library/web:1', 'web:1'],
    ['index.docker.io/team/web', 'team/web:latest'],
    ['team/web', 'team/web:latest'],
    ['docker.io/host.example/web', 'docker.io/host.example/web:latest'],
    ['index.docker.io/localhost/web', 'docker.io/localhost/web:latest'],
    ['localhost/web', 'localhost/web:latest'],
    ['localhost:5000/web', 'localhost:5000/web:latest'],
    ['registry.example/a/b/c:9', 'registry.example/a/b/c:9'],
    ['a__b/c--d/e.f_g', 'a__b/c--d/e.f_g:latest'],
    ['[::1]:5000/app:1', '[::1]:5000/app:1'],
    ['[2001:db8::1]/team/app', '[2001:db8::1]/team/app:latest'],
    [`[FD00::5]:443/app@${DIGEST}`, `[FD00::5]:443/app@${DIGEST}`],
    ['Registry/app', 'Registry/app:latest'],
    [`${HEX}:1`, `${HEX}:1`],
    [`team/${HEX}`, `team/${HEX}:latest`],
    [`registry.example:5000/${'x'.repeat(255)}:1`, `registry.example:5000/${'x'.repeat(255)}:1`],
    [`web@${DIGEST}`, `web@${DIGEST}`],
    [`reg:1/web:2@${DIGEST}`, `reg:1/web:2@${DIGEST}`],
  ];
  for (const [text, expected] of complete) {
    it(`"${text}" becomes ${expected}`, () => assert.equal(formatReference(parseReference(text)), expected));
  }

  it('is parsed into its parts', () => {
    assert.deepEqual(parseReference(`reg:1/a/b:2@${DIGEST}`), {
      domain: 'reg:1',
      path: 'a/b',
      tag: '2',
      digest: DIGEST,
    });
    assert.equal(repositoryOf(parseReference('web:1')), 'web');
    assert.ok(isDigest(DIGEST) && !isDigest('sha256:00'));
  });

  const refused: readonly (readonly [string, RegExp])[] = [
    ['', /empty/],
    [':1', /the name is empty/],
    ['web:', /tag is empty/],
    ['web:-x', /a tag consists of letters, digits, "_", "\." and "-", and cannot start/],
    [`web:${'x'.repeat(129)}`, /tag is longer/],
    ['x'.repeat(256), /name is longer/],
    ['x'.repeat(5000), /longer than/],
    ['Web', /repository name must be lowercase/],
    ['a//b', /the name has an empty component/],
    ['/web', /the name has an empty component/],
    ['web/', /the name has an empty component/],
    ['../web', /the registry is not a host name/],
    ['a/../b', /" must be letters and digits, separated by "\.", "_", "__" or "-"/],
    ['we b', /" must be letters and digits, separated by "\.", "_", "__" or "-"/],
    ['-web', /" must be letters and digits, separated by "\.", "_", "__" or "-"/],
    ['a___b', /" must be letters and digits, separated by "\.", "_", "__" or "-"/],
    ['web@sha256:12', /digest/],
    ['web@', /digest/],
    [HEX, /a name of 64 hexadecimal digits would be read as an image ID/],
    [`reg.example/${'x'.repeat(256)}`, /name is longer/],
    ['[::1]:x/web', /invalid registry port/],
    ['[::1/web', /invalid registry port/],
    ['::1/web', /invalid registry port/],
    ['[::g]:5000/web', /the registry is not an IPv6 address/],
    ['[fe80::1%eth0]/web', /the registry is not an IPv6 address/],
    ['[::ffff:10.0.0.1]/web', /the registry is not an IPv6 address/],
    ['[]/web', /" must be letters and digits, separated by "\.", "_", "__" or "-"/],
    ['[::1]', /a tag consists of letters, digits, "_", "\." and "-", and cannot start/],
    ['reg:port/web', /invalid registry port/],
    ['-reg.example/web', /the registry is not a host name/],
  ];
  for (const [text, reason] of refused) {
    it(`is refused as ${JSON.stringify(text.slice(0, 40))}`, () =>
      assert.throws(() => parseReference(text), { code: 'INVALID_ARGUMENT', message: reason }));
  }

  it('causes no other exception than SkepError, and does not change when it is parsed again', async () => {
    const likely = textOf(`a B 0 . _ - / : @ ${DIGEST} é localhost [::1] \n`, [' '], 10);
    await fc.assert(
      fc.property(fc.oneof(fc.string(), likely), (text) => {
        const refused = refusalOf(() => {
          const written = formatReference(parseReference(text));
          assert.equal(formatReference(parseReference(written)), written);
        });
        assert.equal(refused?.code ?? 'INVALID_ARGUMENT', 'INVALID_ARGUMENT');
      }),
      { numRuns: 2_000 },
    );
  });
});
