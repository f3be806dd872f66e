import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { execInHost, freezeHost, killHost, startHost, thawHost } from '../../playground/playground.ts';
import { bringUp, eventually, pause, requireSkep, skep, skip, type TestCluster } from './test-cluster.ts';

/** Listens on $PORT after $START seconds, and gives every request the status $STATUS, after $DELAY seconds. */
const SERVER = [
  'mkdir -p /tmp/site/cgi-bin && cd /tmp/site',
  'echo -e \'#!/bin/sh\\nsleep 0$DELAY\\necho -en "HTTP/1.1 $STATUS X\\\\r\\\\nConnection: close\\\\r\\\\n\\\\r\\\\n"\' > cgi-bin/index.cgi',
  'busybox chmod +x cgi-bin/index.cgi',
  'sleep 0$START',
  'exec httpd -f -p $PORT',
].join(' && ');

let cluster: TestCluster;

const service = (...words: readonly string[]) => requireSkep(cluster, 'h1', 'service', ...words);

async function statusesOf(name: string, host = 'h1'): Promise<readonly string[]> {
  const curl = ['curl', '-s', '--noproxy', '*', '-w', 'status=%{http_code}\n', '-H', `Host: ${name}.test`];
  const { stdout } = await execInHost(cluster.name, host, [...curl, 'http://127.0.0.1/?[1-10]'], {
    timeoutMs: 60_000,
  });
  return stdout.match(/(?<=status=)\d+/g) ?? ['no answer'];
}

function awaitServed(name: string): Promise<unknown> {
  return eventually(`${name} is served`, async () =>
    (await statusesOf(name)).filter((one) => one !== '200').join(),
  );
}

async function createSite(name: string, ...flags: readonly string[]): Promise<void> {
  const site = [`--name=${name}`, `--domain=${name}.test:8080`, '--domain-http', '--stop-grace-period=1s'];
  const program = ['--env=PORT=8080', '--env=STATUS=200', '--entrypoint=sh', 'hello-web:1', '-c', SERVER];
  await service('create', ...site, ...flags, ...program);
  await awaitServed(name);
}

/** Returns the statuses that visitors get during the work. */
async function statusesDuring(
  name: string,
  work: () => Promise<unknown>,
  host = 'h1',
): Promise<readonly string[]> {
  const statuses = new Set<string>();
  let isOver = false;
  const visit = async () => {
    while (!isOver) {
      for (const status of await statusesOf(name, host)) statuses.add(status);
      await pause(100);
    }
  };
  await Promise.all([visit(), work().finally(() => (isOver = true))]);
  return [...statuses];
}

async function failedUpdate(name: string, ...flags: readonly string[]): Promise<string> {
  const { exitCode, stderr } = await skep(cluster, 'h1', 'service', 'update', ...flags, name);
  assert.equal(exitCode, 1);
  return stderr;
}

describe('the update of a site', { skip, concurrency: true }, () => {
  before(async () => {
    cluster = await bringUp('web-updates', { managers: 1, workers: 0 });
  });
  after(() => cluster?.close());

  it('loses no request when it changes the port, and neither does its rollback', async () => {
    await createSite('port', '--replicas=2');
    const statuses = await statusesDuring('port', async () => {
      await service('update', '--domain-add=port.test:9000', '--env-add=PORT=9000', 'port');
      await service('rollback', 'port');
    });
    assert.deepEqual(statuses, ['200']);
  });

  it('fails from zero tasks if the new version does not listen', async () => {
    await createSite('zero');
    await service('scale', 'zero=0');
    const error = await failedUpdate('zero', '--update-deadline=3s', '--replicas=1', '--env-add=PORT=9999');
    assert.match(error, /update paused: zero\.1 did not start in time/);
    await service('update', '--update-deadline=1m', '--env-add=PORT=8080', 'zero');
    await awaitServed('zero');
  });

  it('is rolled back if the new version fails its requests', async () => {
    await createSite('errors', '--update-failure-action=rollback');
    await statusesDuring('errors', async () => {
      const error = await failedUpdate('errors', '--update-monitor=20s', '--env-add=STATUS=500');
      assert.match(error, /rolled back: the new version failed 10 of its last 10 requests/);
    });
    await awaitServed('errors');
  });

  it('is rolled back if the new version never answers, although no timeout ends its requests', async () => {
    await createSite('hangs', '--update-failure-action=rollback', '--domain-timeout=1h');
    const curl = ['curl', '-s', '-m0.3', '-w', '%{http_code}', '--noproxy', '*', '-H', 'Host: hangs.test'];
    const update = failedUpdate('hangs', '--update-monitor=15s', '--env-add=DELAY=3600');
    await eventually('15 visitors in a row give up', async () => {
      const { stdout } = await execInHost(cluster.name, 'h1', [...curl, 'http://127.0.0.1/?[1-15]']);
      return stdout === '000'.repeat(15) ? '' : stdout;
    });
    assert.match(await update, /rolled back: the new version left \d+ requests without an answer/);
    await awaitServed('hangs');
  });

  it('is not excused by the requests that the stop of the old version cuts', async () => {
    await createSite('polls');
    await service('update', '--env-add=DELAY=3600', '--update-monitor=1s', 'polls');
    const curl = ['curl', '-sZ', '--parallel-immediate', '--noproxy', '*', '-H', 'Host: polls.test'];
    const polls = execInHost(cluster.name, 'h1', [...curl, 'http://127.0.0.1/?[1-20]']);
    await eventually('the polls are open', async () => {
      const { stdout } = await execInHost(cluster.name, 'h1', ['pgrep', '-fc', '^sleep 03600']);
      return Number(stdout) >= 20 ? '' : stdout;
    });
    const update = failedUpdate('polls', '--update-monitor=20s', '--env-rm=DELAY', '--env-add=STATUS=500');
    await polls;
    await eventually('the new version answers', async () =>
      (await statusesOf('polls')).filter((one) => one !== '500').join(),
    );
    assert.match(await update, /update paused: the new version failed/);
  });

  it('of a login service is judged by the questions about other sites', async () => {
    await createSite('login', '--update-failure-action=rollback');
    await createSite('guarded', '--domain-login=http://login:8080/');
    await statusesDuring('guarded', async () => {
      await service('update', '--force', 'login');
      const error = await failedUpdate('login', '--update-monitor=20s', '--env-add=STATUS=500');
      assert.match(error, /rolled back: the new version failed/);
    });
  });

  it('fails again when it is repeated with a version that fails its requests', async () => {
    await createSite('again');
    await statusesDuring('again', async () => {
      for (let attempt = 0; attempt < 2; attempt++) {
        const error = await failedUpdate(
          'again',
          '--update-monitor=20s',
          `--label-add=try=${attempt}`,
          '--env-add=STATUS=500',
        );
        assert.match(error, /update paused: the new version failed/);
      }
    });
  });
});

describe('the update of a site whose visitors arrive at a node', { skip }, () => {
  const shell = (script: string) =>
    execInHost(cluster.name, 'h2', ['sh', '-c', `cd /var/lib/skep; ${script}`]);

  async function judgesBothVersions(): Promise<void> {
    const update = async () => {
      const error = await failedUpdate('site', '--update-monitor=10s', '--env-add=STATUS=500');
      assert.match(error, /rolled back: the new version failed 10 of its last 10 requests/);
      await service('update', '--update-monitor=1s', '--force', 'site');
    };
    await statusesDuring('site', update, 'h2');
  }

  before(async () => {
    const disks = { hasDisks: true, dataLimitBytes: 64 * 1024 ** 2 };
    cluster = await bringUp('no-log', { managers: 1, workers: 1, ...disks });
    await createSite('site', '--update-failure-action=rollback', '--constraint=node.hostname==h1');
  });
  after(() => cluster?.close());

  it('whose disk is full is judged by their requests', async () => {
    await shell('cat /dev/zero > filler');
    // A large write leaves some blocks free, which the log then takes.
    const logBytes = async () => (await shell('stat -c %s web/access.log')).stdout;
    await eventually('the log has no room', async () => {
      const bytes = await logBytes();
      await shell('sync -f .; cat /dev/zero >> filler; while head -c 1024 /dev/zero >> filler; do :; done');
      await statusesOf('site', 'h2');
      return (await logBytes()) === bytes ? '' : 'it grows';
    });
    await judgesBothVersions().finally(() => shell('rm filler'));
  });

  it('whose disk hangs is judged by their requests', async () => {
    await freezeHost(cluster.name, 'h2');
    await judgesBothVersions().finally(() => thawHost(cluster.name, 'h2'));
  });

  async function failsUnjudged(...flags: readonly string[]): Promise<void> {
    const times = ['--update-monitor=8s', '--update-deadline=20s'];
    const update = async () => {
      const error = await failedUpdate('site', ...times, '--env-add=STATUS=500', ...flags);
      assert.match(error, /rolled back: the requests at node h2 are not known/);
    };
    await statusesDuring('site', update, 'h2');
  }

  it('that logs nothing does not pass', async () => {
    const signalWriter = async (name: string) =>
      assert.equal((await shell(`pkill -${name} --ns $$ --nslist net -f -- '[-]-write-log'`)).exitCode, 0);
    await signalWriter('STOP');
    await failsUnjudged().finally(() => signalWriter('CONT'));
  });

  it('that loses its daemon does not pass', async () => {
    // The daemon reads its log every five seconds.
    await statusesDuring('site', () => pause(8_000), 'h2');
    const startedAtMs = Date.now();
    const loseDaemon = async () => {
      await eventually('the update has begun', async () => {
        const [{ updateStatus }] = JSON.parse(await service('inspect', 'site'));
        return updateStatus?.startedAtMs >= startedAtMs ? '' : 'not yet';
      });
      await killHost(cluster.name, 'h2');
    };
    await Promise.all([failsUnjudged('--env-add=START=8'), loseDaemon()]);
    await startHost(cluster.name, 'h2');
  });
});

describe('the deploy of a site', { skip }, () => {
  before(async () => {
    cluster = await bringUp('taken-port', { managers: 1, workers: 0 });
  });
  after(() => cluster?.close());

  it('fails while HAProxy cannot start, and succeeds once it runs', async () => {
    const holder = ['--name=holder', '--network=host', '--entrypoint=httpd', 'hello-web:1', '-f', '-p', '80'];
    await requireSkep(cluster, 'h1', 'run', '--detach', ...holder);
    await eventually('the port is taken', async () =>
      (await statusesOf('site')).includes('404') ? '' : 'free',
    );
    await assert.rejects(createSite('site'), /ended with 1: .*its domains are not served/s);
    await requireSkep(cluster, 'h1', 'rm', '--force', 'holder');
    await awaitServed('site');
    await service('update', '--label-add=again=1', 'site');
  });
});
