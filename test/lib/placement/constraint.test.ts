import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { nodeMatches, parseConstraint, parseConstraints } from '../../../lib/placement/placement.ts';
import { refusalOf } from '../../harness/refusal.ts';
import { node } from '../../manager/api/cluster-samples.ts';

const h1 = node('n1', {
  spec: { role: 'manager', labels: { disk: 'SSD', 'rack.row': 'a 7', cores: '16', kernel: '6.10.1-rc1' } },
  description: { hostname: 'H1', architecture: 'aarch64', engineLabels: { gpu: 'yes' } },
  status: { state: 'ready', message: '', address: '192.168.7.20' },
});

describe('a constraint', () => {
  const satisfied: readonly string[] = [
    'node.id==n1',
    'node.id!=n2',
    'node.hostname == h1',
    ' Node.Role==MANAGER ',
    'node.role!=worker',
    'node.platform.os==linux',
    'node.platform.arch==arm64',
    'node.platform.arch!=amd64',
    'node.ip==192.168.7.20',
    'node.ip==192.168.0.0/16',
    'node.ip!=10.0.0.0/8',
    'node.labels.disk==ssd',
    'node.labels.rack.row==a 7',
    'node.labels.absent!=x',
    'engine.labels.gpu==yes',
    'node.labels.toString!=x',
    'node.hostname in (h7, H1)',
    'node.ip in (10.0.0.0/8, 192.168.7.0/24)',
    'node.platform.arch not in (amd64)',
    'node.labels.absent not in (a, b)',
    'node.labels.disk =~ ^s+d$',
    'node.labels.disk !~ hdd|tape',
    'node.labels.absent !~ .*',
    'node.labels.cores > 9',
    'node.labels.cores>=16',
    'node.labels.kernel > 6.9',
    'node.labels.kernel < v6.10.1-rc2',
    'node.labels.disk exists',
    'node.labels.absent not exists',
    'node.role==worker || node.labels.disk exists',
    'node.hostname==h2||node.role==worker||node.hostname==h1',
  ];
  for (const text of satisfied)
    it(`"${text.trim()}" is satisfied`, () => assert.ok(nodeMatches([parseConstraint(text)], h1)));

  const unsatisfied: readonly string[] = [
    'node.id==N1',
    'node.hostname==h2',
    'node.role==worker',
    'node.labels.absent==x',
    'node.labels.Disk==ssd',
    'engine.labels.gpu!=YES',
    'node.ip==192.168.8.0/24',
    'node.labels.disk==ss',
    'node.hostname in (h7, h8)',
    'node.labels.absent in (a, b)',
    'node.labels.absent =~ .*',
    'node.labels.absent > 0',
    'node.labels.disk < 5',
    'node.labels.cores > 16',
    'node.labels.kernel >= 6.10.1',
    'node.labels.disk not exists',
    'node.role==worker || node.hostname==h2',
  ];
  for (const text of unsatisfied) {
    it(`"${text}" is not satisfied`, () => assert.ok(!nodeMatches([parseConstraint(text)], h1)));
  }

  it('is combined with all others by AND', () => {
    assert.ok(!nodeMatches(parseConstraints(['node.id==n1', 'node.role==worker']), h1));
    assert.ok(nodeMatches([], h1));
  });

  it('for the hostname is only satisfied by nodes that have reported it', () => {
    const { description: _absent, ...withoutName } = h1;
    assert.ok(!nodeMatches([parseConstraint('node.hostname==H1')], withoutName));
    assert.ok(nodeMatches([parseConstraint('node.hostname!=H1')], withoutName));
  });

  it('accepts any value after ==', async () => {
    const value = fc
      .string({ minLength: 1, maxLength: 40, unit: 'grapheme-ascii' })
      .map((text) => text.trim())
      .filter((text) => text !== '' && !/^[=!<>~]/.test(text) && !text.includes('||'));
    await fc.assert(
      fc.property(value, (text) => {
        const withLabel = { ...h1, spec: { ...h1.spec, labels: { x: text } } };
        assert.ok(nodeMatches([parseConstraint(`node.labels.x == ${text}`)], withLabel));
        assert.ok(!nodeMatches([parseConstraint(`node.labels.x!=${text}`)], withLabel));
      }),
      { seed: 15 },
    );
    const either = { ...h1, spec: { ...h1.spec, labels: { x: 'a||b' } } };
    assert.ok(nodeMatches([parseConstraint('node.labels.x==a||b')], either));
  });

  it('with a regular expression is evaluated quickly, without backtracking', () => {
    const long = { ...h1, spec: { ...h1.spec, labels: { x: `${'a'.repeat(2_000)}b` } } };
    assert.ok(!nodeMatches([parseConstraint('node.labels.x =~ ^(a+)+$')], long));
  });

  const invalid: readonly (readonly [string, RegExp])[] = [
    ['', /empty/],
    ['node.role', /the operator is missing/],
    ['node.role=worker', /operator must be ==, !=/],
    ['node.role===worker', /operator must be ==, !=/],
    ['node.role>=worker', /only labels can be compared with < and >/],
    ['node.role=~work', /node\.role supports only ==, !=, in and not in/],
    ['node.role exists', /every node has this attribute; exists works only with labels/],
    ['node.role in (worker, boss)', /worker or manager, not "boss"/],
    ['node.labels.a in ()', /value is missing/],
    ['node.labels.a in x', /the operator is missing/],
    ['node.labels.a=~[', /invalid regular expression "\["/],
    ['node.labels.a>big', /neither a number nor a version/],
    ['node.labels.a==x || rol==worker', /unknown key "rol"/],
    ['node.role==', /value is missing/],
    ['==worker', /key before the operator is missing/],
    ['node.role==boss', /worker or manager, not "boss"/],
    ['node.labels==x', /needs a label name/],
    ['node.labels.==x', /needs a label name/],
    ['node.labels.a b==x', /invalid label name "a b"/],
    ['region==x', /unknown key "region"/],
    ['node.ip==1.2.3', /"1\.2\.3" is neither an IPv4 address nor a subnet such as 10\.0\.0\.0\/8/],
    ['node.labels.a==x\ny', /control character/],
    [`node.labels.a==${'x'.repeat(600)}`, /longer than 512/],
  ];
  for (const [text, reason] of invalid) {
    it(`"${text.slice(0, 30).replace('\n', '\\n')}" is refused with the reason and an example`, () => {
      const refused = refusalOf(() => parseConstraint(text)) ?? assert.fail('it was accepted');
      assert.equal(refused.code, 'INVALID_ARGUMENT');
      assert.match(refused.message, reason);
      assert.ok(refused.message.includes(text.slice(0, 40)));
      assert.match(refused.help, /node\.role==worker/);
    });
  }
});
