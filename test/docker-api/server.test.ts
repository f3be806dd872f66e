import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { WebSocket } from 'ws';
import type { Route } from '../../docker-api/endpoint.ts';
import { ROUTES } from '../../docker-api/routes.ts';
import { startLocalNode } from '../daemon/local-node.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { eventually } from '../harness/eventually.ts';
import { ask, openRaw, textByStream } from './docker-client.ts';

const SEED = 17;
const skip = process.getuid?.() === 0 ? false : 'needs root';

describe("Docker's API on a node", { skip }, () => {
  const node = duringSuite(startLocalNode);

  async function create(command: string, more: object = {}): Promise<string> {
    const created = await ask(node.dockerSocket, 'POST', '/v1.47/containers/create', {
      Image: 'box',
      Cmd: ['sh', '-c', command],
      ...more,
    });
    assert.equal(created.status, 201, created.text);
    return (JSON.parse(created.text) as { Id: string }).Id;
  }

  it('ping returns the version, which clients need first', async () => {
    for (const method of ['GET', 'HEAD']) {
      const { status, headers, text } = await ask(node.dockerSocket, method, '/_ping');
      assert.deepEqual([status, text], [200, method === 'GET' ? 'OK' : '']);
      assert.deepEqual(
        [
          headers['api-version'],
          headers.ostype,
          headers.swarm,
          headers['docker-experimental'],
          headers['builder-version'],
        ],
        ['1.47', 'linux', 'inactive', 'false', '1'],
      );
      assert.match(String(headers.server), /^Skep\//);
    }
  });

  it('errors have a status and a message', async () => {
    const refused = async (method: string, path: string, body?: unknown) => {
      const { status, headers, text } = await ask(node.dockerSocket, method, path, body);
      assert.equal(headers['content-type'], 'application/json');
      return [status, (JSON.parse(text) as { message: string }).message.split(/[(:]/)[0]?.trim()];
    };
    assert.deepEqual(await refused('GET', '/nosuch'), [404, 'page not found']);
    assert.deepEqual(await refused('GET', '/containers/nosuch/json'), [404, 'No such container']);
    assert.deepEqual(await refused('GET', '/containers/json?filters={"odd":["x"]}'), [
      400,
      "invalid filter 'odd'",
    ]);
    assert.deepEqual(await refused('POST', '/containers/create', { Image: 'nosuch' }), [
      404,
      'No such image',
    ]);
    assert.deepEqual((await refused('POST', '/build?version=2'))[0], 501);
    const large = JSON.stringify({ Image: 'x'.repeat(5_000_000) });
    assert.deepEqual((await refused('POST', '/containers/create', large))[0], 400);
  });

  it('a client that is refused during its request body receives the reason', async () => {
    const body = 'x'.repeat(20_000_000);
    for (const path of ['/session', '/images/create?fromSrc=-&repo=x&changes=RUN+x', '/images/load']) {
      for (let round = 0; round < 3; round++) {
        const { status, text } = await ask(node.dockerSocket, 'POST', path, body);
        // As in Docker, the response stream of a load contains the error.
        assert.equal(status >= 400, path !== '/images/load', text);
        const { message, error } = JSON.parse(text) as { message?: unknown; error?: unknown };
        assert.equal(typeof (message ?? error), 'string');
      }
    }
  });

  it('attach returns all output from the start on, with and without an upgrade', async () => {
    for (const [upgrade, head] of [
      ['Connection: Upgrade\r\nUpgrade: tcp\r\n', 'HTTP/1.1 101 UPGRADED'],
      ['', 'HTTP/1.1 200 OK'],
    ]) {
      const id = await create('echo out; echo err >&2; read line; echo "got $line"', { OpenStdin: true });
      const line = `POST /containers/${id}/attach?stream=1&stdin=1&stdout=1&stderr=1 HTTP/1.1\r\nHost: x\r\n${upgrade}Content-Length: 0\r\n\r\n`;
      const attached = openRaw(node.dockerSocket, line);
      await eventually('the head', () => attached.received().includes('\r\n\r\n') || undefined);
      assert.ok(attached.received().startsWith(head ?? ''), attached.received());
      assert.equal((await ask(node.dockerSocket, 'POST', `/containers/${id}/start`)).status, 204);
      attached.socket.end('honey\n');
      await attached.closed;
      const output = attached.received().split('\r\n\r\n')[1] ?? '';
      assert.deepEqual(textByStream(output), { 1: 'out\ngot honey\n', 2: 'err\n' });
      attached.socket.destroy();
      assert.equal((await ask(node.dockerSocket, 'DELETE', `/containers/${id}?force=1`)).status, 204);
    }
  });

  it('attach supports WebSockets with raw output', async () => {
    const id = await create('echo out; echo err >&2; read line; echo "got $line"', { OpenStdin: true });
    const words = 'stream=1&stdin=1&stdout=1&stderr=1';
    const client = new WebSocket(`ws+unix://${node.dockerSocket}:/v1.47/containers/${id}/attach/ws?${words}`);
    let received = '';
    client.on('message', (data) => {
      received += String(data);
    });
    await once(client, 'open');
    assert.equal((await ask(node.dockerSocket, 'POST', `/containers/${id}/start`)).status, 204);
    client.send('honey\n');
    await once(client, 'close');
    assert.deepEqual(received.split('\n').sort(), ['', 'err', 'got honey', 'out']);
    assert.equal((await ask(node.dockerSocket, 'GET', `/containers/${id}/attach/ws`)).status, 400);
    await ask(node.dockerSocket, 'DELETE', `/containers/${id}?force=1`);
  });

  it('wait sends the head of the response immediately, and the exit code at the end', async () => {
    const id = await create('exit 7');
    const waiting = openRaw(
      node.dockerSocket,
      `POST /containers/${id}/wait?condition=next-exit HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n`,
    );
    await eventually('the head', () => waiting.received().includes('\r\n\r\n') || undefined);
    await ask(node.dockerSocket, 'POST', `/containers/${id}/start`);
    await waiting.closed;
    assert.match(waiting.received(), /\{"StatusCode":7\}/);
    waiting.socket.destroy();
    await ask(node.dockerSocket, 'DELETE', `/containers/${id}`);
  });

  it('an exec keeps its exit code, and can be started only once', async () => {
    const id = await create('sleep 100');
    await ask(node.dockerSocket, 'POST', `/containers/${id}/start`);
    const made = await ask(node.dockerSocket, 'POST', `/containers/${id}/exec`, {
      Cmd: ['sh', '-c', 'exit 5'],
      AttachStdout: true,
    });
    const exec = (JSON.parse(made.text) as { Id: string }).Id;
    const body = '{"Detach":false}';
    const started = openRaw(
      node.dockerSocket,
      `POST /exec/${exec}/start HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
    );
    await started.closed;
    started.socket.destroy();
    const state = JSON.parse((await ask(node.dockerSocket, 'GET', `/exec/${exec}/json`)).text) as {
      Running: boolean;
      ExitCode: number;
    };
    assert.deepEqual([state.Running, state.ExitCode], [false, 5]);
    const again = await ask(node.dockerSocket, 'POST', `/exec/${exec}/start`, {});
    assert.equal(again.status, 200);
    assert.match(again.text, /has already run/);
    await ask(node.dockerSocket, 'DELETE', `/containers/${id}?force=1`);
  });

  it('an exec ends when its client disconnects, but not when the client only closes its side', async () => {
    const id = await create('sleep 100');
    await ask(node.dockerSocket, 'POST', `/containers/${id}/start`);
    const open = async () => {
      const wanted = { Cmd: ['sleep', '100'], AttachStdout: true };
      const made = await ask(node.dockerSocket, 'POST', `/containers/${id}/exec`, wanted);
      const exec = (JSON.parse(made.text) as { Id: string }).Id;
      const head = `POST /exec/${exec}/start HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n`;
      const client = openRaw(node.dockerSocket, `${head}Content-Length: 2\r\n\r\n{}`);
      await eventually('the head', () => client.received().includes('\r\n\r\n') || undefined);
      return { exec, client };
    };
    const halfClosed = await open();
    halfClosed.client.socket.end();
    const closed = await open();
    closed.client.socket.destroy();
    const running = async () =>
      (
        JSON.parse((await ask(node.dockerSocket, 'GET', `/containers/${id}/json`)).text) as {
          ExecIDs: string[];
        }
      ).ExecIDs;
    await eventually('the client is gone', async () => !(await running()).includes(closed.exec) || undefined);
    assert.deepEqual(await running(), [halfClosed.exec]);
    halfClosed.client.socket.destroy();
    await ask(node.dockerSocket, 'POST', `/containers/${id}/exec`, { Cmd: ['true'] });
    await ask(node.dockerSocket, 'POST', `/containers/${id}/kill`);
    assert.equal(await running(), null, 'nothing can be started in a container that has ended');
    await ask(node.dockerSocket, 'DELETE', `/containers/${id}?force=1`);
  });

  it('an export contains the files of a container, except for those that the node added', async () => {
    const id = await create('true');
    const { status, text } = await ask(node.dockerSocket, 'GET', `/containers/${id}/export`);
    assert.equal(status, 200);
    assert.ok(text.startsWith('bin/\0'));
    assert.ok(!text.includes('\0etc/resolv.conf\0'));
    await ask(node.dockerSocket, 'DELETE', `/containers/${id}`);
  });

  it('invalid bodies and interrupted connections change nothing', async () => {
    const stored = async () =>
      Promise.all(
        ['/containers/json?all=1', '/images/json', '/volumes', '/networks'].map(
          async (path) => (await ask(node.dockerSocket, 'GET', path)).text,
        ),
      );
    const before = await stored();
    const broken = fc.oneof(
      fc.string(),
      fc.constantFrom('{"HostConfig":7}', '[]', '{"Name":{}}', '{"Image":[1]}', '{'),
    );
    // Selects routes that need a body or a name, so that every random request is invalid.
    const routes = ROUTES.filter(
      ({ method, path }) =>
        method !== 'HEAD' &&
        (path.includes('{') || path.endsWith('/create')) &&
        // This route would send a request to a registry.
        !path.startsWith('/distribution'),
    );
    const asked = fc.tuple(
      fc.constantFrom<Route>(...routes),
      fc.stringMatching(/^[a-z]{12}$/),
      broken,
      fc.boolean(),
    );
    await fc.assert(
      fc.property(asked, async ([{ method, path }, name, body, isCut]) => {
        const target = path.replaceAll(/\{\w+(\.\.\.)?\}/g, `no-${name}`);
        if (isCut) {
          const half = openRaw(
            node.dockerSocket,
            `${method} ${target} HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n${body.slice(0, 50)}`,
          );
          half.socket.destroy();
          return;
        }
        const { status, text } = await ask(node.dockerSocket, method, target, `!${body}`);
        assert.ok(
          (status >= 400 && status < 500) || status === 501 || status === 503,
          `${method} ${target}: ${status} ${text}`,
        );
        assert.equal(typeof (JSON.parse(text) as { message: unknown }).message, 'string');
      }),
      { seed: SEED, numRuns: 300 },
    );
    assert.deepEqual(await stored(), before);
  });
});
