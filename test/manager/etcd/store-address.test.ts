import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseStoreAddress } from '../../../manager/etcd/core/records.ts';
import { refusal } from '../../harness/refusal.ts';

describe('parseStoreAddress', () => {
  it('accepts one or several endpoints, by name or IP address', () => {
    assert.deepEqual(parseStoreAddress('etcd://10.0.0.1:2379'), ['10.0.0.1:2379']);
    assert.deepEqual(parseStoreAddress('etcd://one.example:2379,two:4001,[fd00::1]:2379'), [
      'one.example:2379',
      'two:4001',
      '[fd00::1]:2379',
    ]);
  });

  it('refuses an invalid address and names the invalid part', () => {
    const refused: readonly (readonly [string, RegExp])[] = [
      ['http://a:1', /begin with etcd:\/\//],
      ['a:1', /begin with etcd:\/\//],
      ['etcd://', /empty endpoint/],
      ['etcd://a:1,', /empty endpoint/],
      ['etcd://a', /"a".* port/],
      ['etcd://a:0', /port/],
      ['etcd://a:65536', /port/],
      ['etcd://a:x', /port/],
      ['etcd://:2379', /is not a host/],
      ['etcd://a b:2379', /"a b"/],
      ['etcd://fd00::1:2379', /brackets/],
      ['etcd://a:1/path', /path/],
      ['etcd://user:word@a:1', /user name/],
      ['etcd://a:1,b:1,a:1', /a:1 twice/],
      [`etcd://${Array.from({ length: 17 }, (_, place) => `a${place}:1`).join(',')}`, /17 endpoints/],
    ];
    for (const [address, message] of refused) {
      assert.throws(() => parseStoreAddress(address), refusal('INVALID_ARGUMENT', message), address);
    }
  });

  it('does not include a password in the error', () => {
    assert.throws(
      () => parseStoreAddress('etcd://user:secret@a:1'),
      (error) => !String(error).includes('secret'),
    );
  });
});
