import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { PortConfig } from '../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../lib/text/labels.ts';
import { LATE, openApi, UPGRADED_CLUSTER } from './api-store.ts';
import { node, port, service } from './cluster-samples.ts';

describe('a removal', () => {
  const late = node('w3');
  const open = (ports: readonly PortConfig[]) =>
    openApi(
      ...UPGRADED_CLUSTER,
      { ...late, status: { ...late.status, message: LATE } },
      service('web', { labels: { [STACK_LABEL]: 'web' }, endpoint: { mode: 'vip', ports } }),
    );

  for (const call of ['removeService', 'removeStack'] as const) {
    it(`by ${call} waits for the nodes, also without published ports`, async () => {
      const warningsWith = async (ports: readonly PortConfig[]) => {
        const { api } = await open(ports);
        return (await api[call]({ reference: 'web' })).warnings?.join() ?? '';
      };
      assert.match(await warningsWith([port(8080)]), /has not reached .*w3/);
      assert.match(await warningsWith([]), /has not reached .*w3/);
    });
  }
});
