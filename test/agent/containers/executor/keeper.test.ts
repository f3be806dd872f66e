import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import * as fc from 'fast-check';
import { cgroupFolders, readCgroupLayout } from '../../../../agent/containers/executor/core/cgroup-plan.ts';
import { planContainer } from '../../../../agent/containers/executor/core/container-plan.ts';
import { encodeStart } from '../../../../agent/containers/executor/executor-factory.ts';
import { connectKeeper } from '../../../../agent/containers/executor/keeper-client.ts';
import { ensureKeeper, greet } from '../../../../agent/containers/executor/keeper-process.ts';
import {
  bytesField,
  decodeMessage,
  encodeRequest,
  encodeSteps,
  FIELDS,
  numberField,
  type RequestKind,
  splitFrames,
  stringField,
} from '../../../../agent/containers/executor/protocol.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { eventually } from '../../../harness/eventually.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { connectRaw } from './raw-keeper.ts';
import { keeperBinaryPath, sh, skipReason, startTestNode } from './test-node.ts';

const silent = { onExit: () => {}, onLost: () => {} };
const execOptions = { env: ['PATH=/bin'], workdir: '/', user: '', timeoutMs: 60_000 };

describe('the keeper', { skip: skipReason }, () => {
  const node = duringSuite(startTestNode);

  it('has a private socket and a separate session, and runs from sealed memory', async () => {
    assert.equal(statSync(node.socketPath).mode & 0o777, 0o600);
    const client = await connectKeeper(node.socketPath, silent);
    const { pid, instance } = await greet(client);
    client.close();
    assert.equal(instance, node.executor.keeperInstance);
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
    assert.equal(fields[3], String(pid), 'the keeper leads its session');
    assert.match(readFileSync(`/proc/${pid}/maps`, 'utf8'), /memfd:skep-keeper/);
  });

  it('refuses a socket that another keeper uses', async () => {
    const second = promisify(execFile)(keeperBinaryPath, ['--socket', node.socketPath]);
    await assert.rejects(second, /another keeper already uses/);
    await assert.rejects(promisify(execFile)(keeperBinaryPath, ['--nonsense']), /usage: skep-keeper/);
  });

  it('keeps containers and exit codes while no client is connected', async () => {
    const first = await node.connect();
    const request = node.request(
      'survivor',
      sh('echo begun; while [ ! -e /go ]; do sleep 0.01; done; echo over; exit 5'),
    );
    await first.start(request);
    first.close();
    const second = await node.connect();
    const running = (await second.list()).find((state) => state.id === 'survivor');
    assert.equal(running?.exit, null);
    const forkerPid = new Promise<number | undefined>((resolve) => {
      second.onExit((state) => resolve(state.exit?.exitCode));
    });
    const touched = await second.exec('survivor', ['touch', '/go'], execOptions);
    // The container can exit before the file is removed.
    assert.ok([0, 137].includes(touched.exitCode), touched.output);
    assert.equal(await forkerPid, 5);
    second.close();
    const third = await node.connect();
    const ended = (await third.list()).find((state) => state.id === 'survivor');
    assert.equal(ended?.exit?.exitCode, 5);
    assert.equal(node.output('survivor'), 'begun\nover\n');
    await third.remove('survivor');
    third.close();
  });

  it('starts many containers in parallel', async () => {
    const ids = Array.from({ length: 20 }, (_, index) => `many-${index}`);
    await Promise.all(ids.map((id) => node.executor.start(node.request(id, sh(`echo ${id}`)))));
    await Promise.all(ids.map((id) => node.ended(id)));
    for (const id of ids) assert.equal(node.output(id), `${id}\n`);
    await Promise.all(ids.map((id) => node.executor.remove(id)));
  });

  it('responds to malformed requests with an error or closes the connection, and continues', async () => {
    const frame = (bytes: Uint8Array): Uint8Array => {
      const length = Buffer.alloc(4);
      length.writeUInt32LE(bytes.length);
      return Buffer.concat([length, bytes]);
    };
    const cases: readonly Uint8Array[] = [
      Buffer.from([0, 0, 0, 0]),
      Buffer.from([0xff, 0xff, 0xff, 0xff]),
      Buffer.from([5, 0, 0, 0, 1, 0, 1, 0, 0]),
      frame(Buffer.from([77, 0, 1, 0, 0, 0])),
      encodeRequest('start', 1, []),
      encodeRequest('start', 1, [stringField(FIELDS.id, '../x'), stringField(FIELDS.logPath, '/tmp/x')]),
      encodeRequest('start', 1, [bytesField(FIELDS.id, new Uint8Array([65, 66]))]),
      encodeRequest('signal', 1, [numberField(FIELDS.signal, 9)]),
      encodeRequest('signal', 1, [stringField(FIELDS.id, 'x'), bytesField(FIELDS.signal, new Uint8Array(3))]),
      encodeRequest('netlink', 1, [bytesField(FIELDS.netlink, new Uint8Array(2))]),
      encodeRequest('exec', 1, [stringField(FIELDS.id, 'x')]),
      frame(Buffer.concat([Buffer.from([3, 0, 1, 0, 0, 0]), Buffer.from([1, 0, 0xff, 0xff, 0xff, 0x7f])])),
    ];
    for (const bytes of cases) {
      const raw = await connectRaw(node.socketPath);
      raw.send(bytes);
      const answer = await raw.receiveSomething();
      raw.destroy();
      const message = decodeMessage(splitFrames(answer).messages[0] ?? new Uint8Array());
      assert.equal(message.kind, 'error', Buffer.from(bytes).toString('hex'));
    }
    assert.ok(await node.executor.list());
  });

  it('continues after any data', async () => {
    const kinds: readonly RequestKind[] = ['start', 'exec', 'signal', 'remove', 'netlink', 'list'];
    const field = fc.oneof(
      fc.tuple(fc.nat(12), fc.uint8Array({ maxLength: 24 })).map(([tag, bytes]) => bytesField(tag, bytes)),
      fc.constant(stringField(FIELDS.id, 'fuzz')),
      fc.constant(encodeSteps([{ kind: 'folder', name: 'x', path: '/x' }])),
      fc
        .tuple(fc.nat(60), fc.uint8Array({ maxLength: 40 }))
        .map(([kind, bytes]) => bytesField(FIELDS.step, Buffer.concat([Buffer.from([kind, 0]), bytes]))),
    );
    const frames = fc.tuple(fc.constantFrom(...kinds), fc.array(field, { maxLength: 5 }));
    await fc.assert(
      fc.property(
        fc.array(frames, { maxLength: 5 }),
        fc.uint8Array({ maxLength: 30 }),
        async (list, tail) => {
          const raw = await connectRaw(node.socketPath);
          for (const [kind, fields] of list) raw.send(encodeRequest(kind, 7, fields));
          raw.send(tail);
          await raw.receive(2);
          raw.destroy();
          await node.executor.list();
        },
      ),
      { numRuns: 60 },
    );
    assert.equal(
      (await node.executor.list()).some((state) => state.id === 'fuzz'),
      false,
    );
  });
});

const unified = '/sys/fs/cgroup/unified';

describe('control groups version 2', {
  skip: skipReason || (existsSync(unified) ? false : `needs ${unified}`),
}, () => {
  it('are created, joined, visible inside, frozen and removed', async () => {
    const node = await startTestNode();
    const client = await connectKeeper(node.socketPath, silent);
    try {
      const request = node.request('v2', sh('grep ^0: /proc/self/cgroup; mount | grep cgroup2; sleep 1000'));
      // On a hybrid host, this hierarchy has no controllers, so the groups have no limits.
      const layout = { version: 2, mountPoint: unified } as const;
      const plan = planContainer(request, {
        cgroups: layout,
        cgroupParent: node.cgroupParent,
        stateFolder: node.stateFolder,
      });
      mkdirSync(dirname(request.logPath), { recursive: true });
      const reply = await client.request('start', encodeStart(request, plan), 10_000);
      assert.ok('fields' in reply, JSON.stringify(reply));
      const group = `${unified}${node.cgroupParent}/v2`;
      const state = (await node.executor.list()).find((candidate) => candidate.id === 'v2');
      assert.equal(readFileSync(join(group, 'cgroup.procs'), 'utf8').split('\n')[0], String(state?.pid));
      await eventually('the output of the container', () => node.output('v2').includes('cgroup2 on '));
      const check = await node.executor.exec('v2', ['grep', '^0:', '/proc/self/cgroup'], execOptions);
      assert.equal(check.output, '0::/\n');
      const frozen = (): boolean => readFileSync(join(group, 'cgroup.events'), 'utf8').includes('frozen 1');
      for (const expected of [true, false, true]) {
        await (expected ? node.executor.pause('v2') : node.executor.unpause('v2'));
        assert.equal(frozen(), expected);
      }
      await node.executor.kill('v2');
      await node.ended('v2');
      assert.match(node.output('v2'), /^0::\/\ncgroup2 on \/sys\/fs\/cgroup type cgroup2 \(ro,/);
      await node.executor.remove('v2');
      assert.equal(existsSync(group), false);
    } finally {
      client.close();
      await node.close();
    }
  });
});

describe('a keeper that is killed', { skip: skipReason }, () => {
  it('stops its containers, and their remains can be removed', async () => {
    const node = await startTestNode();
    try {
      const state = await node.executor.start(node.request('lost', ['sleep', '1000']));
      await node.executor.start(node.request('lost-init', ['sleep', '1000'], { init: true }));
      const instance = node.executor.keeperInstance;
      const client = await connectKeeper(node.socketPath, silent);
      const { pid } = await greet(client);
      const exits = [node.ended('lost'), node.ended('lost-init')];
      process.kill(pid, 'SIGKILL');
      // The executor starts another keeper, and reports lost containers.
      assert.deepEqual(
        (await Promise.all(exits)).map((ended) => ended.exit?.signal),
        [9, 9],
      );
      client.close();
      assert.notEqual(node.executor.keeperInstance, instance);
      assert.equal(existsSync(`/proc/${state.pid}/exe`), false);
      assert.deepEqual(await node.executor.list(), []);
      assert.ok(node.cgroups('lost').length > 0);
      mkdirSync(join(node.stateFolder, 'kept'));
      // A group without a state folder belongs to another daemon with the same parent group.
      const parents = cgroupFolders(
        readCgroupLayout(readFileSync('/proc/self/mountinfo', 'utf8')),
        node.cgroupParent,
      );
      for (const parent of parents) mkdirSync(join(parent, 'stranger'));
      await node.executor.cleanLeftovers(['kept']);
      assert.equal(node.cgroups('stranger').length, parents.length);
      for (const parent of parents) rmdirSync(join(parent, 'stranger'));
      assert.deepEqual(node.cgroups('lost'), []);
      assert.deepEqual(node.cgroups('lost-init'), []);
      assert.deepEqual(readdirSync(node.stateFolder), ['kept']);
    } finally {
      await node.close();
    }
    const layout = readCgroupLayout(readFileSync('/proc/self/mountinfo', 'utf8'));
    for (const parent of cgroupFolders(layout, node.cgroupParent)) assert.equal(existsSync(parent), false);
  });
});

describe('an executor that is closing', { skip: skipReason }, () => {
  it('does not start a keeper after it lost its connection', async () => {
    const folder = makeFolder();
    const place = {
      binaryPath: keeperBinaryPath,
      socketPath: join(folder, 'keeper.sock'),
      stateFolder: join(folder, 'state'),
    };
    await assert.rejects(
      ensureKeeper(place, silent, () => false),
      /the container keeper does not answer/,
    );
    assert.deepEqual(readdirSync(folder), []);
  });

  it('does not start a keeper if the old one exits before it answers the shutdown', async () => {
    const node = await startTestNode();
    const client = await connectKeeper(node.socketPath, silent);
    const { pid } = await greet(client);
    client.close();
    const leaving = await node.connect();
    process.kill(pid, 'SIGSTOP');
    const shutdown = leaving.shutdownKeeper();
    process.kill(pid, 'SIGKILL');
    await assert.rejects(shutdown, /the connection to the keeper ended/);
    await assert.rejects(leaving.list(), /the executor is closed/);
    await eventually('the keeper of the other executor', () =>
      node.executor.list().then(
        () => true,
        () => false,
      ),
    );
    await node.close();
  });
});

describe('the log of a container', { skip: skipReason }, () => {
  const node = duringSuite(startTestNode);

  it('has one record per line with stream and time', async () => {
    const before = new Date();
    await node.run(
      'lines',
      'echo one; echo "two \\"quoted\\" \\\\ "; printf "tab\\there\\r\\n"; printf unfinished',
    );
    const records = node.records('lines');
    assert.deepEqual(
      records.map((record) => record.log),
      ['one\n', 'two "quoted" \\ \n', 'tab\there\r\n', 'unfinished'],
    );
    for (const record of records) {
      assert.match(record.time, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z$/);
      assert.ok(Date.parse(record.time) >= before.getTime() - 1);
    }
  });

  it('splits lines of more than 16 KiB', async () => {
    await node.run(
      'long',
      'head -c 40000 /dev/zero | tr "\\0" a; echo; head -c 16384 /dev/zero | tr "\\0" b; echo',
    );
    const lengths = node.records('long').map((record) => [record.log.length, record.log.endsWith('\n')]);
    assert.deepEqual(lengths, [
      [16_384, false],
      [16_384, false],
      [40_000 - 2 * 16_384 + 1, true],
      [16_384, false],
      [1, true],
    ]);
  });

  it('is valid UTF-8 for any output', async () => {
    await node.run(
      'bytes',
      'printf "caf\\303\\251 \\377\\376 \\303( \\355\\240\\200 \\360\\237\\220\\235 \\000\\001\\177\\n"',
    );
    assert.deepEqual(
      node.records('bytes').map((record) => record.log),
      ['café \ufffd\ufffd \ufffd( \ufffd\ufffd\ufffd \u{1f41d} \0\u0001\u007f\n'],
    );
    await node.run('split', 'i=0; while [ $i -lt 6000 ]; do printf "\\342\\202\\254"; i=$((i+1)); done');
    const text = node
      .records('split')
      .map((record) => record.log)
      .join('');
    assert.equal(text, '€'.repeat(6000));
  });

  it('is complete and in order when the container exits', async () => {
    await node.run('flood', 'i=0; while [ $i -lt 5000 ]; do echo line $i; i=$((i+1)); done');
    const logs = node.records('flood').map((record) => record.log);
    assert.deepEqual(
      logs,
      Array.from({ length: 5000 }, (_, index) => `line ${index}\n`),
    );
  });

  it('is refused if its path is not a regular file', async () => {
    const device = node.executor.start(node.request('device', ['true'], { logPath: '/dev/full' }));
    await assert.rejects(device, /open the log file/);
  });

  it('loses only complete records on a full disk, and the container continues', async () => {
    const disk = join(node.folder, 'disk');
    mkdirSync(disk);
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=64k', 'tmpfs', disk]);
    try {
      const logPath = join(disk, 'full.json');
      const command = 'i=0; while [ $i -lt 2000 ]; do echo line $i; i=$((i+1)); done; exit 6';
      await node.executor.start(node.request('full', sh(command), { logPath }));
      assert.equal((await node.ended('full')).exit?.exitCode, 6);
      const text = readFileSync(logPath, 'utf8');
      assert.ok(text.length > 30_000 && text.endsWith('\n'));
      for (const line of text.trim().split('\n')) assert.match(JSON.parse(line).log, /^line \d+\n$/);
    } finally {
      execFileSync('umount', [disk]);
    }
  });
});
