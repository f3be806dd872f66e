import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { isLocalName, isNameFor } from '../../../lib/ingress/site-certificates.ts';

describe('the names of web sites', () => {
  it('are local if a public authority cannot validate them', () => {
    const local = [
      'shop',
      'shop.localhost',
      'a.b.internal',
      'nas.local',
      'x.test',
      'tv.home.arpa',
      '*.localhost',
    ];
    for (const name of [...local, '10.0.0.1', 'fd00::1']) assert.equal(isLocalName(name), true, name);
    for (const name of ['shop.example.com', '*.example.com', 'local.example', 'latest.dev', 'notlocal.com']) {
      assert.equal(isLocalName(name), false, name);
    }
  });

  it('match a certificate with the same name, or a wildcard for one label', () => {
    assert.ok(isNameFor('a.example.com', 'a.example.com'));
    assert.ok(isNameFor('*.example.com', 'a.example.com'));
    assert.ok(isNameFor('*.example.com', '*.example.com'));
    const others = ['example.com', 'b.a.example.com', 'a.example.org'];
    for (const host of others) assert.equal(isNameFor('*.example.com', host), false, host);
  });
});
