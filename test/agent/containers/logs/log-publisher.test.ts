import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { publishLogs } from '../../../../agent/containers/logs/log-publisher.ts';
import { systemClock } from '../../../../platform/system-clock.ts';

describe('the logs of a node', () => {
  it('are published for each of many open subscriptions', async () => {
    const count = 200;
    const options = { follow: true, tail: -1 };
    let published = 0;
    const client = {
      async *listen() {
        for (let number = 0; number < count; number++)
          yield { id: `s${number}`, taskIds: [], options, close: false };
      },
      publish: () => new Promise(() => published++),
    };
    const dependencies = {
      nodeId: 'n',
      tasks: () => [],
      isLive: () => true,
      logPath: () => '',
      logDriver: { name: 'json-file', options: {} },
      clock: systemClock,
      log: () => undefined,
    };
    await publishLogs(client as never, 'session', dependencies as never, new AbortController().signal);
    assert.equal(published, count);
  });
});
