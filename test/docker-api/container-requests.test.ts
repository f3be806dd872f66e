import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import { tarOf } from '../agent/images/store/tar-writer.ts';
import { startLocalNode } from '../daemon/local-node.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { eventually } from '../harness/eventually.ts';
import { ask, openRaw, textByStream } from './docker-client.ts';

const skip = process.getuid?.() === 0 ? false : 'needs root';

describe("container requests to Docker's API", { skip }, () => {
  const node = duringSuite(startLocalNode);

  const post = (path: string, body?: unknown) => ask(node.dockerSocket, 'POST', path, body);

  async function create(command: string, more: object = {}): Promise<string> {
    const created = await post('/containers/create', { Image: 'box', Cmd: ['sh', '-c', command], ...more });
    assert.equal(created.status, 201, created.text);
    return (JSON.parse(created.text) as { Id: string }).Id;
  }

  async function run(command: string, more: object = {}): Promise<string> {
    const id = await create(command, more);
    assert.equal((await post(`/containers/${id}/start`)).status, 204);
    return id;
  }

  async function remove(id: string): Promise<number> {
    return (await ask(node.dockerSocket, 'DELETE', `/containers/${id}?force=1&v=1`)).status;
  }

  async function logs(id: string): Promise<string> {
    const { text } = await ask(node.dockerSocket, 'GET', `/containers/${id}/logs?stdout=1&stderr=1`);
    return Object.values(textByStream(text)).join('');
  }

  it('create gives a new volume the labels of its mount, which protect it from a prune', async () => {
    const mountsWith = (Labels: object) => ({
      HostConfig: { Mounts: [{ Type: 'volume', Source: 'kept', Target: '/v', VolumeOptions: { Labels } }] },
    });
    await remove(await run('true', mountsWith({ keep: '1' })));
    await remove(await run('true', mountsWith({ other: '2' })));
    await post(`/volumes/prune?filters=${encodeURIComponent('{"all":["true"],"label!":["keep"]}')}`);
    const { text } = await ask(node.dockerSocket, 'GET', '/volumes/kept');
    assert.deepEqual(JSON.parse(text).Labels, { keep: '1' });
  });

  it('attach ignores the body of the request', async () => {
    for (const upgrade of ['Connection: Upgrade\r\nUpgrade: tcp\r\n', '']) {
      const id = await run('cat', { OpenStdin: true });
      const body = '{"stream":true,"stdin":true}';
      const attached = openRaw(
        node.dockerSocket,
        `POST /containers/${id}/attach?stream=1&stdin=1&stdout=1 HTTP/1.1\r\nHost: x\r\n${upgrade}Content-Length: ${body.length}\r\n\r\n${body}`,
      );
      await eventually('the head', () => attached.received().includes('\r\n\r\n') || undefined);
      attached.socket.write('hello\n');
      await eventually('the echo', () => attached.received().endsWith('hello\n') || undefined);
      attached.socket.destroy();
      assert.equal(await logs(id), 'hello\n');
      await remove(id);
    }
  });

  it('attach keeps the input after a late body, or after a chunked one that never begins', async () => {
    for (const [header, late] of [
      ['Content-Length: 2', '{}early\n'],
      ['Transfer-Encoding: chunked', ''],
    ] as const) {
      const id = await run('cat; echo ended', { OpenStdin: true, StdinOnce: true });
      const attached = openRaw(
        node.dockerSocket,
        `POST /containers/${id}/attach?stream=1&stdin=1&stdout=1 HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n${header}\r\n\r\n`,
      );
      // The daemon has read the headers when it answers a later request.
      await ask(node.dockerSocket, 'GET', '/_ping');
      attached.socket.write(late);
      await eventually('the head', () => attached.received().includes('\r\n\r\n') || undefined);
      attached.socket.end('hello\n');
      await eventually('the end', () => attached.received().endsWith('ended\n') || undefined);
      assert.equal(await logs(id), `${late.slice(2)}hello\nended\n`);
      await remove(id);
    }
  });

  it('a killed container can be removed immediately', async () => {
    for (let round = 0; round < 5; round++) {
      const id = await run('sleep 100', { HostConfig: { RestartPolicy: { Name: 'always' } } });
      assert.equal((await post(`/containers/${id}/kill`)).status, 204);
      assert.equal((await ask(node.dockerSocket, 'DELETE', `/containers/${id}`)).status, 204);
    }
  });

  it('impossible requests get a 4xx status', async () => {
    const missing = await post('/containers/create', { Image: 'box', Cmd: ['nosuch'] });
    const { Id } = JSON.parse(missing.text);
    const alone = await create('sleep 100', { HostConfig: { NetworkMode: 'none' } });
    assert.equal((await post(`/containers/${Id}/start`)).status, 400);
    assert.equal((await post('/networks/create', { Name: 'comb' })).status, 201);
    assert.equal((await post('/networks/comb/connect', { Container: alone })).status, 400);
    assert.equal(
      (await post('/containers/create?name=lost', { Image: 'box', HostConfig: { NetworkMode: 'comb' } }))
        .status,
      201,
    );
    const ended = await run('exit 3', { HostConfig: { NetworkMode: 'comb' } });
    await post(`/containers/${ended}/wait`);
    assert.equal((await ask(node.dockerSocket, 'DELETE', '/networks/comb')).status, 204);
    for (const [id, exitCode] of [
      ['lost', 128],
      [ended, 3],
    ] as const) {
      assert.equal((await post(`/containers/${id}/start`)).status, 404);
      const { text } = await ask(node.dockerSocket, 'GET', `/containers/${id}/json`);
      assert.equal(JSON.parse(text).State.ExitCode, exitCode);
    }
    for (const id of [Id, alone, 'lost', ended]) await remove(id);
  });

  it('exec inspect returns the user, even if it comes from the container', async () => {
    const id = await run('sleep 100', { User: '1000' });
    for (const [User, shown] of [
      ['', '1000'],
      ['7', '7'],
    ]) {
      const exec = JSON.parse((await post(`/containers/${id}/exec`, { Cmd: ['true'], User })).text);
      const { text } = await ask(node.dockerSocket, 'GET', `/exec/${exec.Id}/json`);
      assert.equal(JSON.parse(text).ProcessConfig.user, shown);
    }
    await remove(id);
  });

  it('SIGCONT resumes a paused container, unless that has a stop signal', async () => {
    for (const [StopSignal, after] of [
      ['', 'running'],
      ['SIGTERM', 'paused'],
    ]) {
      const id = await run('sleep 100', { StopSignal });
      assert.equal((await post(`/containers/${id}/pause`)).status, 204);
      assert.equal((await post(`/containers/${id}/kill?signal=SIGCONT`)).status, 204);
      const { text } = await ask(node.dockerSocket, 'GET', `/containers/${id}/json`);
      assert.equal(JSON.parse(text).State.Status, after);
      await remove(id);
    }
  });

  it('kill ends a container that waits for its restart', async () => {
    const id = await run('exit 1', { HostConfig: { RestartPolicy: { Name: 'always' } } });
    const status = async () =>
      JSON.parse((await ask(node.dockerSocket, 'GET', `/containers/${id}/json`)).text).State.Status;
    await eventually('a pause', async () => (await status()) === 'restarting' || undefined);
    assert.equal((await post(`/containers/${id}/kill`)).status, 204);
    assert.equal(await status(), 'exited');
    await remove(id);
  });

  it('commit works if the container ends at the same time', async () => {
    for (let round = 0; round < 5; round++) {
      const id = await run('touch /made');
      const { status, text } = await post(`/commit?container=${id}&pause=1&repo=made`);
      assert.equal(status, 201, text);
      await remove(id);
    }
    const id = await run('ls /made', { Image: 'made' });
    await post(`/containers/${id}/wait`);
    assert.equal(await logs(id), '/made\n');
    await remove(id);
  });

  it('wait returns after the first run of a restarting container', async () => {
    for (const condition of ['', 'not-running', 'next-exit']) {
      const id = await run('sleep 0.2; exit 3', { HostConfig: { RestartPolicy: { Name: 'always' } } });
      const { text } = await post(`/containers/${id}/wait?condition=${condition}`);
      assert.equal(JSON.parse(text).StatusCode, 3);
      await remove(id);
    }
  });

  it('exec output has the format requested at the start, regardless of its terminal', async () => {
    const id = await run('sleep 100');
    for (const [created, started, output] of [
      [true, false, '\x01\0\0\0\0\0\0\x04hi\r\n'],
      [false, true, 'hi\n'],
      [false, false, '\x01\0\0\0\0\0\0\x03hi\n'],
    ]) {
      const exec = { AttachStdout: true, Tty: created, Cmd: ['echo', 'hi'] };
      const { Id } = JSON.parse((await post(`/containers/${id}/exec`, exec)).text);
      assert.equal((await post(`/exec/${Id}/start`, { Tty: started })).text, output);
    }
    await remove(id);
  });

  it('an exec runs only once if it is started several times at once', async () => {
    const id = await run('sleep 100');
    const { Id } = JSON.parse((await post(`/containers/${id}/exec`, { Cmd: ['true'] })).text);
    const answers = await Promise.all([1, 2, 3].map(() => post(`/exec/${Id}/start`, { Detach: true })));
    assert.deepEqual(answers.map(({ status }) => status).sort(), [200, 409, 409]);
    await remove(id);
  });

  it('files can be copied into volumes and bind mounts before the first start', async () => {
    const folder = join(node.folder, 'made', 'here');
    const Binds = ['wax:/deep/er/wax', `${folder}:/bound`];
    const id = await create('cat /own/file /deep/er/wax/file /bound/file', {
      Volumes: { '/own': {} },
      HostConfig: { Binds, ReadonlyRootfs: true },
    });
    for (const path of ['/own', '/deep/er/wax', '/bound']) {
      const archive = tarOf([{ name: 'file', data: `for ${path}\n` }]);
      const target = `/containers/${id}/archive?path=${path}`;
      assert.equal((await ask(node.dockerSocket, 'HEAD', target)).status, 200);
      const { status, text } = await ask(node.dockerSocket, 'PUT', target, archive.toString('latin1'));
      assert.equal(status, 200, text);
      assert.match((await ask(node.dockerSocket, 'GET', target)).text, new RegExp(`for ${path}\n`));
    }
    assert.equal(readFileSync(join(folder, 'file'), 'utf8'), 'for /bound\n');
    await post(`/containers/${id}/start`);
    await post(`/containers/${id}/wait`);
    assert.equal(await logs(id), 'for /own\nfor /deep/er/wax\nfor /bound\n');
    await remove(id);
  });

  it('files copied with docker cp -a belong to the user of the container', async () => {
    const archive = tarOf([{ name: 'made/file', data: 'x', uid: 7, gid: 8 }]).toString('latin1');
    for (const [User, more, owner] of [
      ['bee', '&copyUIDGID=true', '1000:1001'],
      ['5:6', '&copyUIDGID=1', '5:6'],
      ['', '&copyUIDGID=true', '7:8'],
      ['bee', '', '7:8'],
    ] as const) {
      const id = await create('stat -c %u:%g /tmp/made/file', { User });
      const { status, text } = await ask(
        node.dockerSocket,
        'PUT',
        `/containers/${id}/archive?path=/tmp${more}`,
        archive,
      );
      assert.equal(status, 200, text);
      await post(`/containers/${id}/start`);
      await post(`/containers/${id}/wait`);
      assert.equal(await logs(id), `${owner}\n`, `${User} ${more}`);
      await remove(id);
    }
  });

  it('a missing source folder is created only for the short form of a bind mount', async () => {
    const [short, long] = ['short', 'long'].map((name) => join(node.folder, name));
    const id = await run('true', { HostConfig: { Binds: [`${short}:/x`] } });
    assert.ok(existsSync(short ?? ''));
    const Mounts = [{ Type: 'bind', Source: long, Target: '/x' }];
    const other = await create('true', { HostConfig: { Mounts } });
    const { status, text } = await post(`/containers/${other}/start`);
    assert.match(`${status} ${text}`, /^\d+ .*bind source path does not exist/);
    assert.ok(!existsSync(long ?? ''));
    await remove(id);
    await remove(other);
  });

  it('events include the exit code of a container that was removed while it was running', async () => {
    const since = Date.now() / 1_000;
    const id = await run('sleep 100');
    await remove(id);
    const words = `since=${since}&until=${Date.now() / 1_000}&filters=${encodeURIComponent(JSON.stringify({ container: [id] }))}`;
    const { text } = await ask(node.dockerSocket, 'GET', `/events?${words}`);
    const events = text
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    assert.deepEqual(
      events.map(({ Action, Actor }) => [Action, Actor.Attributes.exitCode]),
      [
        ['create', undefined],
        ['start', undefined],
        ['kill', undefined],
        ['die', '137'],
        ['destroy', undefined],
      ],
    );
  });

  it('a list filtered by exit code needs all=1 to include stopped containers', async () => {
    const id = await run('exit 3');
    await post(`/containers/${id}/wait`);
    const listed = async (words: string) => {
      const filters = encodeURIComponent(JSON.stringify({ exited: ['3'] }));
      const { text } = await ask(node.dockerSocket, 'GET', `/containers/json?filters=${filters}${words}`);
      return (JSON.parse(text) as readonly { readonly Id: string }[]).map(({ Id }) => Id);
    };
    assert.deepEqual([await listed(''), await listed('&all=1')], [[], [id]]);
    await remove(id);
  });

  it('a stopped container still has its files hostname, hosts and resolv.conf', async () => {
    const id = await run('true', { Hostname: 'hive' });
    await post(`/containers/${id}/wait`);
    for (const [name, content] of [
      ['hostname', /hive\n/],
      ['hosts', /127\.0\.0\.1 localhost\n/],
      ['resolv.conf', /nameserver /],
    ] as const) {
      const target = `/containers/${id}/archive?path=/etc/${name}`;
      assert.match((await ask(node.dockerSocket, 'GET', target)).text, content);
    }
    await remove(id);
  });
});
