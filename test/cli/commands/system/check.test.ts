import assert from 'node:assert/strict';
import { it } from 'node:test';
import { certificateFindings, type SiteFacts } from '../../../../cli/commands/system/check.ts';

const DAY_MS = 86_400_000;
const NOW = Date.UTC(2026, 11, 21);

function site(state: string, leftDays: number, source = 'acme', lifeDays = 90): SiteFacts {
  const notAfterMs = NOW + leftDays * DAY_MS;
  return {
    name: 'shop',
    source,
    state,
    message: 'no address',
    notBeforeMs: notAfterMs - lifeDays * DAY_MS,
    notAfterMs,
  };
}

it('certificateFindings reports certificates that are invalid or expire soon', () => {
  const found = (one: SiteFacts) =>
    certificateFindings([one], NOW).map(({ state, text }) => `${state}: ${text}`);
  assert.deepEqual(certificateFindings([], NOW), []);
  const fine = ['fine: all web sites have a valid one'];
  assert.deepEqual(found(site('issued', 20)), fine);
  assert.deepEqual(found(site('issued', 4, 'acme', 6)), fine, 'a short life is no reason');
  assert.match(found(site('issued', 5)).join(), /^worse: it expires at 2026-12-26/);
  assert.deepEqual(found(site('failed', 20)), ['worse: no address']);
  assert.match(found(site('expired', -1)).join(), /^worse: it has expired/);
  const [own] = certificateFindings([site('expired', -1, 'own')], NOW);
  assert.match(own?.remedy ?? '', /skep certificate add shop/);
});
