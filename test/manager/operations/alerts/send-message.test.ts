import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text as readText } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import type { AlertChannel, Problem } from '../../../../lib/domain/objects.ts';
import type { Message } from '../../../../manager/operations/alerts/core/messages.ts';
import { createSender } from '../../../../manager/operations/alerts/send-message.ts';

const CAUSE = '<!channel> @everyone *bold* [a](http://b.test) & Größe';
const PROBLEM: Problem = {
  ...{
    key: 'tasks/1',
    kind: 'crash-loop',
    severity: 'critical',
    object: 'service/shop_web',
    stack: 'shop',
    sinceMs: 0,
  },
  ...{
    summary: 'the tasks of service shop_web keep failing',
    cause: CAUSE,
    help: 'skep service logs shop_web',
  },
};
const MESSAGE: Message = { swarm: 'zürich', notices: [{ problem: PROBLEM }] };
const TEXT = `Swarm zürich\n\nCRITICAL: ${PROBLEM.summary}\nCause: ${CAUSE}\nNext: ${PROBLEM.help}`;

function send(
  kind: AlertChannel['kind'],
  address: string,
  message = MESSAGE,
  signal = new AbortController().signal,
) {
  const people = { recipients: ['-100'], sender: '' };
  return createSender([])(
    { id: 'c', name: 'ops', kind, address, createdAtMs: 0, ...people },
    message,
    signal,
  );
}

async function openReceiver(
  test: TestContext,
  answer = (response: ServerResponse): unknown => response.end(),
) {
  const requests: { readonly line: string; readonly headers: IncomingHttpHeaders; readonly body: string }[] =
    [];
  const server = createServer(async (request, response) => {
    requests.push({
      line: `${request.method} ${request.url}`,
      headers: request.headers,
      body: await readText(request),
    });
    answer(response);
  }).listen(0, '127.0.0.1');
  test.after(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const received = async (kind: AlertChannel['kind'], message = MESSAGE) => {
    assert.equal(await send(kind, `http://ada:p%40ss@${host}/sesame`, message), undefined);
    return requests.at(-1) ?? assert.fail();
  };
  return { host, received, requests };
}

describe('a message', () => {
  it('has the format of Alertmanager at a webhook', async (test) => {
    const { received } = await openReceiver(test);
    const { line, headers, body } = await received('webhook', {
      ...MESSAGE,
      notices: [{ problem: PROBLEM, endedAtMs: 1_000 }],
    });
    assert.deepEqual([line, headers.authorization], ['POST /sesame', `Basic ${btoa('ada:p@ss')}`]);
    const { version, status, alerts, commonLabels } = JSON.parse(body);
    const labels = {
      alertname: 'crash-loop',
      severity: 'critical',
      swarm: 'zürich',
      object: 'service/shop_web',
      stack: 'shop',
    };
    assert.deepEqual([version, status, commonLabels], ['4', 'resolved', labels]);
    const { fingerprint, ...alert } = alerts[0];
    assert.match(fingerprint, /^[0-9a-f]{16}$/);
    assert.deepEqual(alert, {
      ...{
        status,
        labels,
        generatorURL: '',
        startsAt: '1970-01-01T00:00:00.000Z',
        endsAt: '1970-01-01T00:00:01.000Z',
      },
      annotations: { summary: PROBLEM.summary, description: CAUSE, help: PROBLEM.help },
    });
  });

  it('gives each problem and the test an incident of its own at a webhook', async (test) => {
    const { received, requests } = await openReceiver(test);
    const disk = { ...PROBLEM, key: 'disk/1' };
    await received('webhook', { ...MESSAGE, notices: [{ problem: PROBLEM }, { problem: disk }] });
    await received('webhook', { ...MESSAGE, notices: [{ problem: disk, endedAtMs: 1 }] });
    await received('webhook', { ...MESSAGE, notices: [] });
    const bodies = requests.map(({ body }) => JSON.parse(body));
    const keys = [...new Set(bodies.map(({ groupKey }) => groupKey))];
    assert.deepEqual(
      bodies.map(({ groupKey, status }) => `${keys.indexOf(groupKey)} ${status}`),
      ['0 firing', '1 firing', '1 resolved', '2 firing', '2 resolved'],
    );
  });

  it('says how many problems a webhook has accepted before it failed', async (test) => {
    const statuses = [200, 200, 429];
    const { host } = await openReceiver(test, (response) =>
      response.writeHead(statuses.shift() ?? 200).end(),
    );
    const notices = Array.from({ length: 5 }, () => ({ problem: PROBLEM }));
    assert.equal((await send('webhook', `http://${host}/`, { ...MESSAGE, notices }))?.acceptedNotices, 2);
  });

  it('is no heartbeat if healthchecks.io has ignored it', async (test) => {
    const bodies = ['OK (not found)', 'OK (rate limited)', 'OK', 'not found '.repeat(100_000)];
    const { host } = await openReceiver(test, (response) => response.end(bodies.shift()));
    for (const expected of [/does not know the check/, /too many/, /^$/, /^$/])
      assert.match((await send('heartbeat', `http://${host}/`))?.problem ?? '', expected);
  });

  it('waits until Discord has saved it', async (test) => {
    const { host, requests } = await openReceiver(test);
    await send('discord', `http://${host}/hook?thread_id=1&wait=false`);
    assert.equal(requests[0]?.line, 'POST /hook?thread_id=1&wait=true');
  });

  it('is refused with the new number of a group at Telegram', async (test) => {
    const body = JSON.stringify({ ok: false, parameters: { migrate_to_chat_id: -1001234567890 } });
    const { host } = await openReceiver(test, (response) => response.writeHead(400).end(body));
    assert.match((await send('telegram', `http://${host}/`))?.problem ?? '', /--to=-1001234567890$/);
  });

  it('stays text in each chat', async (test) => {
    const { received } = await openReceiver(test);
    const slack = JSON.parse((await received('slack')).body);
    assert.match(slack.text, /Cause: &lt;!channel&gt; .* &amp; Größe/);
    assert.equal(slack.mrkdwn, false);
    const discord = JSON.parse((await received('discord')).body);
    assert.ok(discord.content.includes('\\<!channel\\> \\@everyone \\*bold\\* \\[a\\](http'));
    assert.deepEqual(discord.allowed_mentions, { parse: [] });
    const telegram = JSON.parse((await received('telegram')).body);
    assert.deepEqual([telegram.chat_id, telegram.text, telegram.parse_mode], ['-100', TEXT, undefined]);
    const { headers, body } = await received('ntfy');
    const title = `=?UTF-8?B?${Buffer.from(`[zürich] CRITICAL: ${PROBLEM.summary}`).toString('base64')}?=`;
    assert.deepEqual([body, headers['x-title'], headers['x-priority']], [TEXT, title, 'high']);
    assert.equal((await received('heartbeat')).line, 'GET /sesame');
  });

  it('fits the limit of each chat, and counts what is left out', async (test) => {
    const { received } = await openReceiver(test);
    for (const cause of ['short', '😀'.repeat(500)]) {
      const many = {
        ...MESSAGE,
        notices: Array.from({ length: 200 }, () => ({ problem: { ...PROBLEM, cause } })),
      };
      const { content } = JSON.parse((await received('discord', many)).body);
      const { body } = await received('ntfy', many);
      assert.ok(content.length <= 2_000 && Buffer.byteLength(body) <= 4_096);
      for (const text of [content, body])
        assert.match(text, /keep failing[\s\S]*\n1\d\d more alerts: skep alert ls$/);
    }
  });

  it('is refused with the status and the pause of the receiver, and without the address', async (test) => {
    const { host } = await openReceiver(test, (response) =>
      response.writeHead(429, { 'retry-after': '7' }).end('/sesame'),
    );
    assert.deepEqual(await send('slack', `http://${host}/sesame`), {
      problem: `${host} answered with status 429`,
      retryAfterMs: 7_000,
    });
  });

  it('does not outlast its leader at a receiver that never answers', async (test) => {
    const abort = new AbortController();
    const { host } = await openReceiver(test, () => abort.abort());
    assert.notEqual(await send('slack', `http://${host}/`, MESSAGE, abort.signal), undefined);
  });
});
