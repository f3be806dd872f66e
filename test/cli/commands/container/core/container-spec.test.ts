import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { networksOf } from '../../../../../cli/commands/container/core/container-spec.ts';

describe('the networks of skep run', () => {
  it('are the given ones, with the first as the main network', () => {
    assert.deepEqual(networksOf({ network: ['red', 'name=wide,alias=a,alias=b,ip=10.1.0.5,ip6=fd00::5'] }), {
      network: 'red',
      networks: [
        { network: 'red', aliases: [] },
        { network: 'wide', aliases: ['a', 'b'], address: '10.1.0.5', address6: 'fd00::5' },
      ],
    });
  });

  it('can include the default bridge, which is then the main network', () => {
    const both = { network: 'bridge', networks: [{ network: 'red', aliases: [] }] };
    assert.deepEqual(networksOf({ network: ['red', 'bridge'] }), both);
    assert.deepEqual(networksOf({ network: ['default'], net: ['red'] }), both);
  });

  it('apply --ip and --network-alias to the first network other than the bridge', () => {
    const flags = {
      network: ['bridge', 'red', 'blue'],
      ip: '10.1.0.5',
      networkAlias: ['a'],
      netAlias: ['b'],
    };
    assert.deepEqual(networksOf(flags).networks, [
      { network: 'red', aliases: ['a', 'b'], address: '10.1.0.5' },
      { network: 'blue', aliases: [] },
    ]);
  });

  it('are the default bridge without a flag', () => {
    assert.deepEqual(networksOf({}), { network: 'bridge', networks: [] });
  });
});
