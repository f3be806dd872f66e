import assert from 'node:assert/strict';
import { request } from 'node:http';
import { after, before, describe, it } from 'node:test';
import { ask, awaitUp, bringUp, eventually, requireSkep, skip, type TestCluster } from './test-cluster.ts';

let cluster: TestCluster;

interface Answer {
  readonly status: number;
  /** The task that responded, such as `web.1.x5…`, or an empty string for a page of the node. */
  readonly task: string;
}

/** Requests the start page of a domain over HTTP. */
function visit(domain: string, host: string, login = ''): Promise<Answer> {
  const address = cluster.state.hosts.find((one) => one.host === host)?.address ?? '';
  return new Promise((resolve, reject) => {
    const headers = { host: domain, ...(login === '' ? {} : { authorization: `Basic ${btoa(login)}` }) };
    const sent = request({ host: address, headers, agent: false, timeout: 10_000 }, (answer) => {
      let text = '';
      answer.setEncoding('utf8').on('data', (piece) => (text += piece));
      answer.once('end', () => {
        resolve({ status: answer.statusCode ?? 0, task: /^task=(\S+)/.exec(text)?.[1] ?? '' });
      });
    });
    sent.once('timeout', () => sent.destroy(new Error(`${domain} does not answer`)));
    sent.once('error', reject).end();
  });
}

async function awaitStatus(status: number, ...visitor: Parameters<typeof visit>): Promise<void> {
  await eventually(`${visitor[0]} answers with ${status}`, async () => {
    const answer = await visit(...visitor);
    return answer.status === status ? '' : String(answer.status);
  });
}

async function tasksOf(service: string): Promise<readonly string[]> {
  const filter = { serviceReferences: [service], nodeReferences: [], desiredRunning: true };
  const { tasks } = await ask(cluster, (call) => call.listTasks(filter));
  return tasks.map(({ id }) => id).sort();
}

const skep = (...command: readonly string[]) => requireSkep(cluster, 'h1', ...command);

describe('the domains of services', { skip }, () => {
  before(async () => {
    cluster = await bringUp('domains', { managers: 1, workers: 1 });
  });
  after(async () => {
    await cluster?.close();
  });

  it('work on every node, and change without new tasks', async () => {
    const domain = ['--domain', 'https://Shop.test/:8080', '--domain-http'];
    await skep('service', 'create', '--name', 'shop', ...domain, 'hello-web:1');
    await awaitUp(cluster, 'shop', 1);
    for (const host of cluster.hosts) await awaitStatus(200, 'shop.test', host);
    const tasks = await tasksOf('shop');
    await skep('service', 'maintenance', 'on', 'shop');
    await awaitStatus(503, 'shop.test', 'h2');
    await skep('service', 'maintenance', 'off', 'shop');
    await skep('service', 'update', '--domain-auth-add', 'ann:se:cret', 'shop');
    await awaitStatus(401, 'shop.test', 'h2', 'ann:other');
    await awaitStatus(200, 'shop.test', 'h2', 'ann:se:cret');
    await skep('service', 'update', '--domain-add', 'other.test:8080', '--domain-rm', 'shop.test', 'shop');
    await awaitStatus(200, 'other.test', 'h2', 'ann:se:cret');
    await awaitStatus(404, 'shop.test', 'h2');
    assert.deepEqual(await tasksOf('shop'), tasks);
    await skep('service', 'rm', 'shop');
  });

  it('stay with the old version if the new one does not listen', async () => {
    const policy = [
      '--update-order',
      'start-first',
      '--update-failure-action',
      'rollback',
      '--update-deadline',
      '2s',
    ];
    const flags = ['--domain', 'mute.test:8080', '--domain-http', '--stop-grace-period', '0s', ...policy];
    await skep('service', 'create', '--name', 'mute', ...flags, 'hello-web:1');
    const tasks = await tasksOf('mute');
    // The health check passes at once, so only the port can hold the task back.
    const change = ['--args', 'sleep 999', '--health-cmd', 'true', '--health-interval', '200ms'];
    await assert.rejects(skep('service', 'update', '--quiet', ...change, 'mute'), /did not start in time/);
    await eventually('only the old task is left', async () => {
      const left = (await tasksOf('mute')).join();
      return left === tasks.join() ? '' : left;
    });
    await awaitStatus(200, 'mute.test', 'h2');
    await skep('service', 'rm', 'mute');
  });

  it('can move from published port 80 to Traefik labels without failed requests', async () => {
    await skep('service', 'create', '--name', 'proxy', '--publish', '80:8080', 'hello-web:1');
    const labels = [
      ...['--label', 'traefik.enable=true', '--label', 'traefik.http.routers.blog.entrypoints=web'],
      ...['--label', 'traefik.http.routers.blog.rule=Host(`blog.test`) && (Path(`/`) || PathPrefix(`/a`))'],
      ...['--label', 'traefik.http.services.blog.loadbalancer.server.port=8080'],
    ];
    await skep('service', 'create', '--name', 'blog', ...labels, 'hello-web:1');
    for (const name of ['proxy', 'blog']) await awaitUp(cluster, name, 1);
    const answers: Answer[] = [];
    let isOver = false;
    const visitors = cluster.hosts.map(async (host) => {
      while (!isOver) answers.push(await visit('blog.test', host));
    });
    const namesOf = () => new Set(answers.map(({ task }) => task));
    await eventually('the first service answers', async () => (namesOf().size === 1 ? '' : 'no answer'));
    await skep('service', 'update', '--publish-rm', '80:8080', 'proxy');
    await eventually('the labelled service answers', async () =>
      namesOf().size === 2 ? '' : 'the first one',
    );
    isOver = true;
    await Promise.all(visitors);
    assert.deepEqual(new Set(answers.map(({ status }) => status)), new Set([200]));
  });
});
