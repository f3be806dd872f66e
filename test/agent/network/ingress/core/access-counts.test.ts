import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  createAccessCounts,
  errorOf,
  questionsKey,
} from '../../../../../agent/network/ingress/core/access-counts.ts';

function record(service: string, task: string, status: number, end: string, responseMs: number): string {
  return `{"timeMs":1,"service":"${service}","task":"${task}","status":${status},"end":"${end}","connectMs":1,"responseMs":${responseMs},"durationMs":9,"host":"\\"service\\":\\"x\\""}\n`;
}

describe('the counts of web requests', () => {
  it('are grouped by service, status and error', () => {
    const counts = createAccessCounts();
    counts.add(record('shop', 'shop.1.a', 200, '--', 3) + record('shop', '<NOSRV>', 503, 'SC', -1));
    counts.add(record('-', '<NOSRV>', 404, 'LR', -1));
    const [shop, other] = counts.read();
    assert.deepEqual(Object.fromEntries(shop?.statuses ?? []), { '2xx': 1, '5xx': 1 });
    assert.deepEqual(Object.fromEntries(shop?.errors ?? []), { no_task: 1 });
    assert.equal(shop?.responseSeconds.sum, 0.004);
    assert.deepEqual([other?.service, other?.errors.size], ['', 0]);
  });

  it('do not blame a task for the streams and long polls that its stop cuts', () => {
    const counts = createAccessCounts();
    const cuts = (task: string) => record('shop', task, 200, 'SD', 3) + record('shop', task, 503, '--', 3);
    counts.add(cuts('shop.1.recalled') + cuts('shop.3.new'));
    counts.countTasks(['shop'], 1);
    counts.setReadyTasks(new Set(['old', 'new']));
    counts.add(record('shop', 'shop.2.old', 200, '--', 3) + record('shop', 'shop.2.old', 500, '--', 3));
    counts.setReadyTasks(new Set(['new']));
    counts.add(cuts('shop.2.old'));
    assert.deepEqual(counts.lastAnswers('shop'), [
      { taskId: 'new', requests: 2, errors: 2 },
      { taskId: 'old', requests: 2, errors: 1 },
    ]);
    const { records, tasks } = counts.readTasks(() => true).get('shop') ?? assert.fail();
    assert.deepEqual([records, tasks.get('old')?.errors, counts.read()[0]?.outcomes.failures], [4, 1, 7]);
  });

  it('keep the questions to a login service apart from the requests to its domains', () => {
    const counts = createAccessCounts();
    counts.add(record('sso', 'sso.1.a', 302, '--', 3).replace('"service"', '"login"'));
    counts.add(record('sso', 'sso.1.a', 500, '--', 3));
    assert.deepEqual(['sso', questionsKey('sso')].flatMap(counts.lastAnswers), [
      { taskId: 'a', requests: 1, errors: 1 },
      { taskId: 'a', requests: 1, errors: 0 },
    ]);
    assert.deepEqual(
      counts.read().map(({ statuses }) => [...statuses]),
      [[['5xx', 1]]],
    );
  });

  it('are grouped by task for services whose task counts are requested', () => {
    const counts = createAccessCounts();
    const read = (...live: string[]) => {
      const shop = counts.readTasks((id) => live.includes(id)).get('shop');
      return [...(shop?.tasks ?? [])].map(([id, { requests, errors }]) => `${id} ${requests} ${errors}`);
    };
    counts.add(record('shop', 'shop.1.a', 200, '--', 3));
    counts.countTasks(['shop'], 1);
    assert.deepEqual(read(), []);
    counts.add(record('shop', 'shop.1.a', 500, '--', 3) + record('shop', 'shop.2.b', 200, 'SD', 3));
    counts.add(record('shop', 'shop.1.a', 200, 'CD', 3) + record('other', 'other.1.c', 200, '--', 3));
    // A redirect needs no task, but a 503 means that no task was found.
    counts.add(record('shop', '<NOSRV>', 308, 'LR', -1) + record('shop', '<NOSRV>', 503, 'SC', -1));
    assert.deepEqual(read(), ['a 2 1', 'b 1 1', ' 1 1']);
    counts.countTasks(['shop', 'other'], 2);
    assert.deepEqual(read('b'), ['b 1 1', ' 1 1'], 'an ended task without further requests');
    counts.countTasks(['other'], 3);
    assert.deepEqual(read(), []);
  });

  it('contain the reason of an interrupted request', () => {
    const reasons = [
      ['--', undefined],
      ['LR', undefined],
      ['CD', 'client'],
      ['cR', 'client'],
      ['SC', 'connection'],
      ['SH', 'answer'],
      ['sH', 'timeout'],
      ['PR', 'refused'],
    ] as const;
    for (const [end, reason] of reasons) assert.equal(errorOf(end, 'shop.1.a'), reason, end);
  });
});
