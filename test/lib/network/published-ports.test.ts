import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { PortConfig } from '../../../lib/domain/objects.ts';
import { formatPublished } from '../../../lib/network/ports.ts';

function port(publishedPort: number, targetPort: number, change: Partial<PortConfig> = {}): PortConfig {
  return { protocol: 'tcp', publishMode: 'ingress', publishedPort, targetPort, ...change };
}

describe('formatPublished', () => {
  const cases: readonly [string, readonly PortConfig[], string][] = [
    ['shows consecutive ports as a range', [port(8_001, 81), port(8_000, 80)], '*:8000-8001->80-81/tcp'],
    [
      'separates ports with different protocols',
      [port(8_000, 80), port(8_001, 81, { protocol: 'udp' })],
      '*:8000->80/tcp, *:8001->81/udp',
    ],
    [
      'lists several ports with the same target',
      [port(8_000, 80), port(8_001, 80)],
      '*:8000->80/tcp, *:8001->80/tcp',
    ],
    [
      'shows the policy, except for "spread"',
      [
        port(80, 80, { policy: 'spread' }),
        port(90, 90, { policy: 'local-only' }),
        port(91, 91, { policy: 'local-only' }),
      ],
      '*:80->80/tcp, *:90-91->90-91/tcp (local-only)',
    ],
  ];
  for (const [what, ports, shown] of cases) it(what, () => assert.equal(formatPublished(ports), shown));
});
