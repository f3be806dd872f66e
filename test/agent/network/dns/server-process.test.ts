import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { appendFile, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { decode, encode } from 'dns-packet';
import { probeServer } from '../../../../agent/network/dns/server-process.ts';
import { createTableFile, jailFolder } from '../../../../agent/network/dns/table-file.ts';
import { replaceFile } from '../../../../platform/files.ts';
import { eventually } from '../../../harness/eventually.ts';
import { networkState, withMoreOfDb } from './network-state.ts';
import { startTestServer, type TestServer } from './test-server.ts';

const STATE = networkState({ shop: '127.0.0.1', stranger: '10.3.0.21' });
const QUERY = encode({ type: 'query', id: 1, questions: [{ type: 'A', name: 'db' }] });

describe('the process of the name server', () => {
  let server: TestServer;
  let deadline: NodeJS.Timeout;
  beforeEach(async () => {
    server = await startTestServer(STATE);
    // The server alone does not keep this process running.
    deadline = setTimeout(() => assert.fail('the test hangs'), 60_000);
  });
  afterEach(() => {
    clearTimeout(deadline);
    return server.close();
  });
  const countTasks = async (transport?: 'udp' | 'tcp') =>
    decode(await server.ask(QUERY, transport)).answers?.length;
  const tablePath = () => join(jailFolder(server.runRoot), 'table');

  it('has no privileges', async () => {
    const status = await readFile(`/proc/${server.running().pid}/status`, 'utf8');
    assert.match(status, /^CapPrm:\s+0+$.*^NoNewPrivs:\s+1$/ms);
    const hasAllUsers = (await readFile('/proc/self/uid_map', 'utf8')).includes('4294967295');
    if (hasAllUsers) assert.doesNotMatch(status, /^Uid:.*\b0\b/m);
  });

  it('loses no query when it is replaced, and then exits', async () => {
    const first = server.running();
    let isOver = false;
    const asking = (['udp', 'udp', 'tcp'] as const).map(async (transport) => {
      while (!isOver) assert.equal(await countTasks(transport), 2);
    });
    for (let round = 0; round < 5; round++) await server.replace();
    isOver = true;
    await Promise.all(asking);
    assert.equal(await first.ended, 'exit code 0');
    assert.equal(await probeServer(server.runRoot), 'alive');
  });

  it('goes on answering without a daemon after it was killed or stopped', async () => {
    for (const signal of ['SIGKILL', 'SIGSTOP']) {
      assert.equal(await countTasks(), 2);
      const child = execFileSync('pgrep', ['--parent', String(server.running().pid)], { encoding: 'utf8' });
      process.kill(Number(child), signal);
      await eventually('the end of the process', async () => !existsSync(`/proc/${Number(child)}`));
      assert.equal(await countTasks('tcp'), 2);
    }
  });

  it('ignores a change that a killed daemon did not complete, and so does the next daemon', async () => {
    await appendFile(tablePath(), 'client 127.0.0.1/32\n');
    assert.equal(await countTasks(), 2);
    const upstreams = { ofNode: [{ address: '127.0.0.1', port: server.port }], ofClients: new Map() };
    assert.ok(createTableFile(server.runRoot).keep(upstreams));
    assert.match(await readFile(tablePath(), 'utf8'), /^forward node\t127/m);
    assert.equal(await countTasks(), 2);
  });

  it('follows a table that is written anew when it has grown', async () => {
    for (let round = 0; round < 20; round++) {
      const more = (round % 2) * 150;
      server.set(withMoreOfDb(STATE, more));
      assert.equal(await countTasks('tcp'), 2 + more);
    }
    assert.ok((await stat(tablePath())).size < 700_000);
  });

  it('exits when its table is removed', async () => {
    await rm(tablePath());
    assert.equal(await server.running().ended, 'exit code 0');
  });

  it('leaves the port to a daemon of 0.4.0', async () => {
    await replaceFile(join(server.runRoot, 'names.json'), '{}');
    assert.equal(await server.running().ended, 'exit code 0');
  });
});
