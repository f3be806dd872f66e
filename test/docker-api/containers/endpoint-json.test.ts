import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { builtInNetworks } from '../../../agent/network/local/core/built-in.ts';
import { endpointsJson } from '../../../docker-api/containers/endpoint-json.ts';
import type { Network } from '../../../lib/domain/objects.ts';

const [bridge, host] = builtInNetworks('169.254.16.0/20');
const COMB = {
  ...bridge,
  id: 'c0',
  subnet: '172.18.0.0/16',
  spec: { ...bridge?.spec, name: 'comb' },
} as Network;
const NETWORKS = [bridge, host, COMB].filter((network) => network !== undefined);

type Container = Parameters<typeof endpointsJson>[0];

function settings(container: Partial<Container>) {
  const all = endpointsJson({ spec: { network: '' }, address: '', ...container } as Container, NETWORKS);
  return Object.entries(all).map(([name, { NetworkID, IPAddress, IPPrefixLen, Gateway, MacAddress }]) =>
    [name, NetworkID.slice(0, 2), `${IPAddress}/${IPPrefixLen}`, Gateway, MacAddress].join(' '),
  );
}

describe('the network settings of a container', () => {
  const comb = { networkId: 'c0', network: 'comb', address: '172.18.0.2', aliases: [] };

  it('include ID, subnet and gateway of each network while it is running', () => {
    assert.deepEqual(settings({ address: '169.254.16.5', macAddress: '02:01', attachments: [comb] }), [
      'bridge 0b 169.254.16.5/20 169.254.1.2 02:01',
      'comb c0 172.18.0.2/16 169.254.1.2 02:01',
    ]);
  });

  it('include only the network if it is stopped or uses the network of the host', () => {
    assert.deepEqual(settings({}), ['bridge 0b /0  ']);
    assert.deepEqual(settings({ spec: { network: 'host' } as Container['spec'] }), ['host 0c /0  ']);
    assert.deepEqual(settings({ spec: { network: 'container:abc' } as Container['spec'] }), []);
  });

  it('exclude a network from which it was disconnected', () => {
    assert.deepEqual(settings({ spec: { network: 'comb' } as Container['spec'] }), []);
  });
});
