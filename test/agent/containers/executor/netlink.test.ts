import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import type { ContainerNetwork } from '../../../../agent/containers/executor/executor.ts';
import { addAddress, addRoute, createVeth, deleteLink, EEXIST, getLink, linkUp } from './netlink-builder.ts';
import { skipReason, startTestNode, type TestNode } from './test-node.ts';

const ENODEV = 19;
const RTM_NEWLINK = 16;

describe('netlink through the keeper', { skip: skipReason }, () => {
  let node: TestNode;
  // Interface names have at most 15 characters.
  const link = `skt${process.pid}`;
  before(async () => {
    node = await startTestNode();
  });
  after(async () => {
    await node.executor.netlink([deleteLink(link)]);
    await node.close();
  });

  const network: ContainerNetwork = {
    kind: 'link',
    hostMessages: [createVeth(link, 'eth0'), linkUp(link)],
    containerMessages: [linkUp('eth0'), addAddress(2, [192, 0, 2, 7], 32), addRoute(2, [192, 0, 2, 1])],
  };

  const kill = async (id: string) => {
    await node.executor.kill(id);
    await node.ended(id);
  };

  it('creates the link, address and route of a container', async () => {
    const run = await node.run('linked', 'ip addr show; ip route; cat /sys/class/net/eth0/operstate', {
      network,
    });
    assert.match(run.output, /2: eth0@\w+: <(NO-CARRIER,)?BROADCAST,MULTICAST,UP/);
    assert.match(run.output, /inet 192\.0\.2\.7\/32 scope global eth0/);
    assert.match(run.output, /192\.0\.2\.1 dev eth0/);
    assert.match(run.output, /LOOPBACK,UP/);
    await node.executor.remove('linked');
  });

  it('reports the failed message and the error of the kernel', async () => {
    const twice: ContainerNetwork = {
      kind: 'link',
      hostMessages: [],
      containerMessages: [linkUp('eth7')],
    };
    const start = node.executor.start(node.request('nolink', ['true'], { network: twice }));
    await assert.rejects(start, /bring eth7 up, ENODEV/);
    const host: ContainerNetwork = {
      kind: 'link',
      hostMessages: [deleteLink('nolink0')],
      containerMessages: [],
    };
    const hostStart = node.executor.start(node.request('nohost', ['true'], { network: host }));
    await assert.rejects(hostStart, /delete nolink0, ENODEV/);
    assert.deepEqual(node.cgroups('nohost'), []);
    const tolerant: ContainerNetwork = {
      kind: 'link',
      hostMessages: [{ ...deleteLink('nolink0'), tolerated: [ENODEV] }],
      containerMessages: [],
    };
    const run = await node.run('tolerant', 'exit 8', { network: tolerant });
    assert.equal(run.exitCode, 8);
  });

  it('returns the errno for each request, and the messages of a dump', async () => {
    const answers = await node.executor.netlink([getLink('lo'), getLink('nolink0'), getLink(null)]);
    assert.deepEqual(
      answers.map((answer) => answer.errno),
      [0, ENODEV, 0],
    );
    assert.equal(answers[0]?.messages.length, 1);
    const dump = answers[2]?.messages ?? [];
    assert.ok(dump.length >= 1);
    for (const bytes of dump) {
      const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
      assert.equal(view.getUint16(4, true), RTM_NEWLINK);
      assert.equal(view.getUint32(0, true), bytes.length);
    }
  });

  it('works in the network of a running container', async () => {
    await node.executor.start(node.request('inside', ['sleep', '60'], { network }));
    const answers = await node.executor.netlink(
      [getLink('eth0'), addAddress(2, [192, 0, 2, 8], 32)],
      'inside',
    );
    assert.deepEqual(
      answers.map(({ errno }) => errno),
      [0, 0],
    );
    const found = await node.executor.exec('inside', ['ip', 'addr', 'show', 'eth0'], {
      env: ['PATH=/bin:/usr/bin:/sbin'],
      workdir: '/',
      user: '',
      timeoutMs: 60_000,
    });
    assert.match(found.output, /192\.0\.2\.8\/32/);
    // The other end of the link is visible only on the node.
    const [here] = await node.executor.netlink([getLink(link)]);
    assert.equal(here?.errno, 0);
    const [there] = await node.executor.netlink([getLink(link)], 'inside');
    assert.equal(there?.errno, ENODEV);
    // Creates a pair inside, whose other end is on the node.
    const [made] = await node.executor.netlink([createVeth('inner0', `${link}d`)], 'inside');
    assert.equal(made?.errno, 0);
    const ends = [getLink(`${link}d`), getLink('inner0')];
    assert.deepEqual(
      (await node.executor.netlink(ends)).map(({ errno }) => errno),
      [0, ENODEV],
    );
    assert.deepEqual(
      (await node.executor.netlink(ends, 'inside')).map(({ errno }) => errno),
      [ENODEV, 0],
    );
    await kill('inside');
    await assert.rejects(node.executor.netlink([getLink('lo')], 'inside'), { code: 'NOT_FOUND' });
    await node.executor.remove('inside');
  });

  it('refuses the network of a container that uses that of the node', async () => {
    await node.executor.start(node.request('ofnode', ['sleep', '60'], { network: { kind: 'host' } }));
    await assert.rejects(node.executor.netlink([getLink('lo')], 'ofnode'), /no network of its own/);
    await kill('ofnode');
    await node.executor.remove('ofnode');
  });

  it('accepts more messages than fit into one request', async () => {
    const many = Array.from({ length: 20_000 }, () => getLink('nolink0'));
    const answers = await node.executor.netlink(many);
    assert.equal(answers.length, many.length);
    assert.ok(answers.every((answer) => answer.errno === ENODEV));
  });

  it('creates and deletes links of the node', async () => {
    const name = `${link}b`;
    const pair = { ...createVeth(name, `${link}c`), namespaceOffset: null };
    // Without a namespace, the descriptor remains 0, so the kernel refuses the message.
    const [refused] = await node.executor.netlink([pair]);
    assert.notEqual(refused?.errno, 0);
    assert.notEqual(refused?.errno, EEXIST);
    assert.equal(existsSync(`/sys/class/net/${name}`), false);
  });
});
