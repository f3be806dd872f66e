import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  configurationText,
  sharedSections,
} from '../../../../../agent/network/ingress/core/configuration.ts';
import { MAP_FILES, planIngress } from '../../../../../agent/network/ingress/core/ingress-plan.ts';
import { FIXED_FILES } from '../../../../../agent/network/ingress/ingress-files.ts';
import { createRootAuthority } from '../../../../../manager/ca/root-authority.ts';
import { systemRandom } from '../../../../../platform/system-clock.ts';
import { makeFolder } from '../../../../harness/folder.ts';

const skip = existsSync('/usr/sbin/haproxy') ? false : 'needs HAProxy';
const SERVICES = 40;

const text = fc.string({ unit: 'grapheme-composite', maxLength: 12 });
const path = fc.constantFrom('', '/', '/api', '/a_b/c d', '/%61', '/x;y\\', "/it's");
const host = fc.oneof(fc.constantFrom('a.example', '*.example', 'B.EXAMPLE'), text);
const ingress = fc.record(
  {
    routes: fc.array(fc.record({ host, path, port: fc.nat(70_000), stripPath: fc.boolean() }), {
      minLength: 1,
      maxLength: 3,
    }),
    redirects: fc.array(host, { maxLength: 2 }),
    plainHttp: fc.boolean(),
    users: fc.array(
      fc.record({
        name: text,
        passwordHash: fc.oneof(
          fc.constantFrom(
            '$6$salt$hash',
            `$apr1$${'a'.repeat(23)}`,
            `{SHA}${'+'.repeat(27)}=`,
            `$apr1$a'$${'/'.repeat(22)}`,
          ),
          text,
        ),
      }),
      {
        maxLength: 3,
      },
    ),
    allowed: fc.array(fc.oneof(fc.constantFrom('10.0.0.0/8', 'fd00::/8'), text), { maxLength: 3 }),
    rateLimit: fc.double(),
    stickyCookie: text,
    responseTimeoutMs: fc.double(),
    headers: fc.array(fc.record({ name: text, value: text }), { maxLength: 3 }),
    maintenance: fc.boolean(),
  },
  { requiredKeys: ['routes', 'redirects'] },
);

describe('the configuration of HAProxy', { skip }, () => {
  // An option that HAProxy rejects in one service would block the changes of all services.
  it('is valid for any options of services', async () => {
    const folder = makeFolder();
    for (const name of ['empty', 'certificates']) mkdirSync(join(folder, name));
    const options = { nowMs: 0, random: systemRandom, commonName: 'node' };
    const { keyPem, certificatePem } = await createRootAuthority(options);
    writeFileSync(join(folder, 'node.pem'), `${keyPem}\n${certificatePem}`);
    writeFileSync(join(folder, 'certificates.txt'), '');
    for (const [name, content] of FIXED_FILES) writeFileSync(join(folder, name), content);
    const facts = {
      ...{ hasIpv6: true, hasOwnUser: false, memoryBytes: 2 ** 30, maxOpenFiles: 4_000 },
      ...{ trustedProxies: ['10.0.0.0/8', 'fd00::/8'], usesProxyProtocol: true },
    };
    await fc.assert(
      fc.property(fc.array(ingress, { minLength: SERVICES, maxLength: SERVICES }), (routings) => {
        const plan = planIngress({
          ...{ networkId: 'i', backends: [], certificates: [], challenges: [] },
          balancers: routings.map((routing, place) => ({
            ...{ kind: 'balancer', id: `id${place}`, name: `web_${place}`, mode: 'vip', vips: [], ports: [] },
            ...{ routing, ...(place % 2 === 0 ? { split: { release: '', share: 0 } } : {}) },
            sleeps: place % 3 === 0,
          })),
        });
        for (const file of MAP_FILES) {
          const lines = [...plan.maps[file]].map(([key, value]) => `${key} ${value}\n`);
          writeFileSync(join(folder, `${file}.map`), lines.join(''));
        }
        writeFileSync(
          join(folder, 'haproxy.cfg'),
          configurationText(sharedSections(facts, plan), plan, 'mark'),
        );
        const { status, stderr } = spawnSync('haproxy', ['-c', '-f', 'haproxy.cfg'], {
          cwd: folder,
          encoding: 'utf8',
        });
        assert.equal(status, 0, stderr);
      }),
      { numRuns: 15, endOnFailure: true },
    );
  });
});
