import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { HOST_GATEWAY } from '../../../lib/defaults.ts';
import { UsageError } from '../../../lib/errors.ts';
import { containerFields } from '../../../lib/specification/container-fields.ts';
import { runFields } from '../../../lib/specification/run-fields.ts';

const refuse = (why: string) => new UsageError(why, '');
const inputs = { environment: {}, files: {} };

for (const [target, { hosts }] of Object.entries({
  'a service': containerFields,
  'one container': runFields,
})) {
  describe(`an additional host of ${target}`, () => {
    const read = (text: string) => hosts.read(text, refuse, inputs);

    it('becomes a line in /etc/hosts', () => {
      assert.deepEqual(read('db:192.0.2.1'), ['192.0.2.1 db']);
      assert.deepEqual(read('db:2001:db8::1'), ['2001:db8::1 db']);
    });

    it('is the node with the address host-gateway', () => {
      assert.deepEqual(read('host.docker.internal:host-gateway'), [`${HOST_GATEWAY} host.docker.internal`]);
    });

    it('needs a name and an address', () => {
      for (const text of ['db', 'db:', ':192.0.2.1']) assert.throws(() => read(text), UsageError);
    });
  });
}
