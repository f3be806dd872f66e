import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request } from 'node:http';
import { join } from 'node:path';
import { it } from 'node:test';
import type { NodeCalls } from '../../../docker-api/endpoint.ts';
import { createDockerServer } from '../../../docker-api/server/docker-server.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { Caller } from '../../../proto/messages.ts';
import type { EntranceEvent } from '../../../proto/recorder.ts';
import { makeFolder } from '../../harness/folder.ts';

it("records the clients that Docker's API turns away before the gate", async (test) => {
  const events: EntranceEvent[] = [];
  const node = { recorder: { record: (event: EntranceEvent) => void events.push(event) } } as NodeCalls;
  const callers: Caller[] = [{ kind: 'user', name: 'ada', role: 'viewer', nodeId: 'm1' }];
  const server = createDockerServer({ node, version: '1', log: () => undefined }, () => {
    const caller = callers.pop();
    if (caller === undefined) throw new SkepError('UNAUTHENTICATED', 'no certificate');
    return caller;
  });
  const socketPath = join(makeFolder(test), 'docker.sock');
  await once(server.listen(socketPath), 'listening');
  test.after(() => void server.close());
  for (const status of [403, 401]) {
    const sent = request({ socketPath, method: 'DELETE', path: '/nodes/m1', agent: false }).end();
    const [response] = await once(sent, 'response');
    assert.equal(response.resume().statusCode, status);
  }
  assert.deepEqual(
    events.map(({ caller, endpoint }) => [caller.kind, endpoint]),
    [
      ['user', 'DELETE /nodes/{id}'],
      ['stranger', undefined],
    ],
  );
});
