import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SkepError } from '../../../lib/errors.ts';
import { type Dispatcher, dispatcherHandlers } from '../../../manager/dispatcher/dispatcher.ts';
import { dispatcherMethods } from '../../../proto/services.ts';

it('every RPC of the dispatcher refuses a caller that is not authorized', async () => {
  const dispatcher = new Proxy({}, { get: () => () => assert.fail('the call was served') }) as Dispatcher;
  const leader = { isLeading: () => true, requireLeading: () => ({ dispatcher }), leaderAddress: () => '' };
  const handlers = dispatcherHandlers(leader, (_call, method) => {
    throw new SkepError('PERMISSION_DENIED', method);
  });
  for (const [name, { kind, path }] of Object.entries(dispatcherMethods)) {
    const handler = handlers[name as keyof typeof handlers] as (request: unknown, call: unknown) => unknown;
    const answer = handler({}, {});
    const first = kind === 'serverStream' ? (answer as AsyncIterator<unknown>).next() : answer;
    await assert.rejects(async () => first, { code: 'PERMISSION_DENIED', message: path.split('/').at(-1) });
  }
});
