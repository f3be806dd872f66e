import assert from 'node:assert/strict';
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, describe, it } from 'node:test';
import { keeperBinaryPath } from '../agent/containers/executor/test-node.ts';
import { eventually } from '../harness/eventually.ts';
import { type BundleFolder, type ConfigChange, finish, makeBundle, skipReason } from './test-bundle.ts';

const SLEEPER = ['sh', '-c', 'echo ran > /out/ran; trap "exit 9" TERM; while true; do sleep 0.05; done'];

/** Receives a terminal through a socket, and prints its output. */
const CONSOLE_RECEIVER = `
import array, os, socket, sys
listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
listener.bind(sys.argv[1])
listener.listen(1)
sys.stdout.write("listening\\n")
sys.stdout.flush()
connection, _ = listener.accept()
fds = array.array("i")
_, ancillary, _, _ = connection.recvmsg(4096, socket.CMSG_LEN(4))
fds.frombytes(ancillary[0][2][:4])
while True:
    try:
        data = os.read(fds[0], 4096)
    except OSError:
        break
    if not data:
        break
    sys.stdout.write(data.decode())
`;

const skipReceiver =
  spawnSync('/usr/bin/python3', ['--version']).error === undefined
    ? false
    : 'needs python3, which receives descriptors';

/** Returns the command line of a process, which is empty after its end. */
function commandLine(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8');
  } catch {
    return '';
  }
}

describe('a container of skep-runtime', { skip: skipReason }, () => {
  let bundle: BundleFolder;
  const outFile = (name: string): string => join(bundle.folder, 'out', name);
  before(() => {
    bundle = makeBundle();
    mkdirSync(join(bundle.folder, 'out'));
  });
  afterEach(async () => {
    if (existsSync(join(bundle.folder, 'state', 'c'))) await bundle.call('delete', '--force', 'c');
  });
  after(() => bundle.close());

  const create = async (argv: readonly string[], change: ConfigChange = {}): Promise<void> => {
    const out = { destination: '/out', type: 'bind', source: join(bundle.folder, 'out'), options: ['bind'] };
    bundle.write(argv, { ...change, mounts: [out, ...(change.mounts ?? [])] });
    const made = await bundle.call('create', '--bundle', bundle.folder, '--pid-file', outFile('pid'), 'c');
    assert.equal(made.exitCode, 0, made.stderr);
  };
  const state = async (): Promise<{ status: string; pid: number }> =>
    JSON.parse((await bundle.call('state', 'c')).stdout);
  const until = (holds: () => boolean | Promise<boolean>) => eventually(String(holds), holds);
  /** Waits for the end of the process first, because each state request starts a process. */
  const untilStopped = async (): Promise<void> => {
    const pid = Number(readFileSync(outFile('pid'), 'utf8'));
    await until(() => commandLine(pid) === '');
    await until(async () => (await state()).status === 'stopped');
  };
  const run = async (argv: readonly string[]): Promise<void> => {
    await create(argv);
    assert.equal((await bundle.call('start', 'c')).exitCode, 0);
  };

  it('is created, running and stopped, and does not exist after delete', async () => {
    await create(SLEEPER);
    const created = await state();
    assert.equal(created.status, 'created');
    assert.equal(readFileSync(outFile('pid'), 'utf8'), String(created.pid));
    assert.equal(existsSync(outFile('ran')), false);
    assert.equal((await bundle.call('start', 'c')).exitCode, 0);
    await until(() => existsSync(outFile('ran')));
    assert.deepEqual(await state(), { ...created, status: 'running' });
    assert.match((await bundle.call('start', 'c')).stderr, /cannot start a container in the running state/);
    const refused = await bundle.call('delete', 'c');
    assert.match(refused.stderr, /cannot delete container c that is not stopped: running/);
    assert.equal((await bundle.call('kill', 'c', 'TERM')).exitCode, 0);
    await untilStopped();
    assert.match((await bundle.call('kill', 'c', 'KILL')).stderr, /container not running/);
    assert.equal((await bundle.call('delete', 'c')).exitCode, 0);
    assert.match((await bundle.call('state', 'c')).stderr, /container does not exist/);
    assert.deepEqual(bundle.groups(), []);
  });

  it('can be killed before its start', async () => {
    await create(SLEEPER);
    await bundle.call('kill', 'c', 'TERM');
    await untilStopped();
    assert.equal((await bundle.call('delete', 'c')).exitCode, 0);
  });

  it('can be deleted before its start, and has a unique ID', async () => {
    await create(SLEEPER);
    const { pid } = await state();
    const second = await bundle.call('create', '--bundle', bundle.folder, 'c');
    assert.match(second.stderr, /container with given ID already exists/);
    assert.equal((await state()).status, 'created');
    assert.equal((await bundle.call('delete', 'c')).exitCode, 0);
    // The process may still be a zombie, whose command line is empty.
    assert.equal(commandLine(pid), '');
    assert.deepEqual(bundle.groups(), []);
  });

  it('runs programs of exec in its namespaces and groups, with their user and exit code', async () => {
    await run(SLEEPER);
    const { pid } = await state();
    const inside = await bundle.call(
      'exec',
      '-u',
      '1000:1001',
      '-e',
      'A=b',
      '--cwd',
      '/tmp',
      'c',
      'sh',
      '-c',
      'id -u; echo $A; pwd; readlink /proc/self/ns/net; exit 3',
    );
    assert.equal(inside.stdout, `1000\nb\n/tmp\n${readlinkSync(`/proc/${pid}/ns/net`)}\n`);
    assert.equal(inside.exitCode, 3);
    const missing = await bundle.call('exec', 'c', 'nosuch');
    assert.equal(missing.exitCode, 255);
    assert.match(missing.stderr, /executable file not found in \$PATH/);
    writeFileSync(
      outFile('process.json'),
      JSON.stringify({
        args: ['sh', '-c', 'echo started > /out/file; sleep 60'],
        cwd: '/',
        env: ['PATH=/bin'],
      }),
    );
    const detached = await bundle.call(
      'exec',
      '--detach',
      '--process',
      outFile('process.json'),
      '--pid-file',
      outFile('exec-pid'),
      'c',
    );
    assert.equal(detached.exitCode, 0, detached.stderr);
    await until(() => existsSync(outFile('file')));
    const listed: number[] = JSON.parse((await bundle.call('ps', '--format', 'json', 'c')).stdout);
    assert.ok(listed.includes(pid) && listed.includes(Number(readFileSync(outFile('exec-pid'), 'utf8'))));
    await bundle.call('kill', '--all', 'c', 'KILL');
    await untilStopped();
    assert.match((await bundle.call('exec', 'c', 'true')).stderr, /stopped container/);
  });

  it('keeps running after the end of `run --detach`', async () => {
    const out = { destination: '/out', type: 'bind', source: join(bundle.folder, 'out'), options: ['bind'] };
    bundle.write(['sh', '-c', 'sleep 0.3; echo > /out/later; sleep 60'], { mounts: [out] });
    const made = await bundle.call('run', '--detach', '--bundle', bundle.folder, 'c');
    assert.equal(made.exitCode, 0, made.stderr);
    await until(() => existsSync(outFile('later')));
    assert.equal((await state()).status, 'running');
  });

  it('is killed if its PID file cannot be written', async () => {
    bundle.write(['sleep', '600']);
    for (const command of [['create'], ['run', '--detach'], ['run']]) {
      const pidFile = outFile('missing/pid');
      const failed = await bundle.call(...command, '--bundle', bundle.folder, '--pid-file', pidFile, 'c');
      assert.match(failed.stderr, /missing\/pid/);
      assert.deepEqual(bundle.groups(), []);
    }
  });

  it('kills a program of exec whose PID file cannot be written', async () => {
    await run(['sleep', '600']);
    const { pid } = await state();
    const pidFile = outFile('missing/pid');
    const failed = await bundle.call('exec', '--detach', '--pid-file', pidFile, 'c', 'sleep', '600');
    assert.match(failed.stderr, /missing\/pid/);
    await until(async () => (await bundle.call('ps', '--format', 'json', 'c')).stdout.trim() === `[${pid}]`);
  });

  it('is not started by the keeper after an invalid request', async () => {
    // The second frame has 6 bytes: kind 2, number 1, and no fields.
    const requests = [
      '',
      '\\006\\000\\000\\000\\002\\000\\001\\000\\000\\000',
      '\\377\\377\\377\\377',
      'garbage of some length',
    ];
    for (const request of requests) {
      const script = `printf '${request}' | "$0" --one-shot 3<&0 </dev/null`;
      const { exitCode, stderr } = await finish('sh', ['-c', script, keeperBinaryPath]);
      assert.deepEqual([exitCode, stderr], [2, 'skep-keeper: no request on descriptor 3\n']);
    }
  });

  it('can be paused and resumed, and can be killed while it is paused', async () => {
    await run(SLEEPER);
    assert.equal((await bundle.call('pause', 'c')).exitCode, 0);
    assert.equal((await state()).status, 'paused');
    assert.equal((await bundle.call('resume', 'c')).exitCode, 0);
    assert.equal((await state()).status, 'running');
    await bundle.call('pause', 'c');
    await bundle.call('kill', 'c', 'SIGKILL');
    await untilStopped();
  });

  it('can get new limits while it is running', async () => {
    await run(SLEEPER);
    const changed = await bundle.call('update', '--pids-limit', '17', '--memory', '50000000', 'c');
    assert.equal(changed.exitCode, 0, changed.stderr);
    const files = bundle
      .groups()
      .map((group) => `${group}/pids.max`)
      .filter((path) => existsSync(path));
    assert.deepEqual(
      files.map((path) => readFileSync(path, 'utf8')),
      ['17\n'],
    );
  });

  it('passes its state to hooks, and is removed if a hook fails before its start, but not after it', async () => {
    const fails = { path: '/bin/sh', args: ['sh', '-c', 'echo no luck; exit 4'] };
    const warning = (kind: string): string =>
      `warning: ${kind} hook /bin/sh: exit status 4, output: no luck\n`;
    const save = (name: string): object => ({
      path: '/bin/sh',
      args: [
        'sh',
        '-c',
        `cat > ${outFile(name)}; test -e ${outFile('ran2')} && echo late >> ${outFile(name)}; true`,
      ],
    });
    await create(['sh', '-c', 'echo > /out/ran2'], {
      hooks: {
        prestart: [save('prestart')],
        poststart: [fails, save('poststart')],
        poststop: [fails, save('poststop')],
      },
    });
    const { pid } = await state();
    const expected = { ociVersion: '1.0.2', id: 'c', bundle: bundle.folder };
    const read = (name: string): object => JSON.parse(readFileSync(outFile(name), 'utf8'));
    assert.deepEqual(read('prestart'), { ...expected, status: 'creating', pid });
    const started = await bundle.call('start', 'c');
    assert.deepEqual([started.exitCode, started.stderr], [0, warning('poststart')]);
    // `save` adds "late" if the program has already run.
    assert.deepEqual(JSON.parse(readFileSync(outFile('poststart'), 'utf8').replace('late', '')), {
      ...expected,
      status: 'running',
      pid,
    });
    await untilStopped();
    const deleted = await bundle.call('delete', 'c');
    assert.deepEqual([deleted.exitCode, deleted.stderr], [0, warning('poststop')]);
    assert.match(readFileSync(outFile('poststop'), 'utf8'), /"stopped"/);
    bundle.write(['true'], { hooks: { createRuntime: [fails], poststop: [save('undone')] } });
    const failed = await bundle.call('create', '--bundle', bundle.folder, 'c');
    assert.match(failed.stderr, /hook \/bin\/sh: exit status 4, output: no luck/);
    assert.deepEqual(JSON.parse(readFileSync(outFile('undone'), 'utf8').replace('late', '')), {
      ...expected,
      status: 'stopped',
    });
    assert.match((await bundle.call('state', 'c')).stderr, /does not exist/);
    assert.deepEqual(bundle.groups(), []);
  });

  it('can join a network namespace by its path', async () => {
    const other: ChildProcess = spawn('unshare', ['--net', 'sleep', '60'], { stdio: 'ignore' });
    try {
      const own = readlinkSync('/proc/self/ns/net');
      await until(() => readlinkSync(`/proc/${other.pid}/ns/net`) !== own);
      const namespaces = [
        { type: 'network', path: `/proc/${other.pid}/ns/net` },
        ...['pid', 'ipc', 'uts', 'mount'].map((type) => ({ type })),
      ];
      bundle.write(['readlink', '/proc/self/ns/net'], { linux: { namespaces } });
      const joined = await bundle.call('run', '--bundle', bundle.folder, 'c');
      assert.equal(joined.stdout, `${readlinkSync(`/proc/${other.pid}/ns/net`)}\n`);
    } finally {
      other.kill('SIGKILL');
    }
  });

  it('can use an existing mount namespace, without adding its mounts there', async () => {
    const other: ChildProcess = spawn('unshare', ['--mount', 'sleep', '60'], { stdio: 'ignore' });
    try {
      const own = readlinkSync('/proc/self/ns/mnt');
      const path = `/proc/${other.pid}/ns/mnt`;
      await until(() => readlinkSync(path) !== own);
      for (const mount of [[], [{ type: 'mount', path }]]) {
        const namespaces = [...['pid', 'ipc', 'uts', 'network'].map((type) => ({ type })), ...mount];
        await create(SLEEPER, { linux: { namespaces, maskedPaths: ['/etc/group'] } });
        const { pid } = await state();
        assert.equal(readlinkSync(`/proc/${pid}/ns/mnt`), mount.length === 0 ? own : readlinkSync(path));
        const seen = readFileSync(`/proc/${mount.length === 0 ? 'self' : other.pid}/mountinfo`, 'utf8');
        assert.equal(seen.includes(bundle.folder), false, seen);
        await bundle.call('start', 'c');
        const inside = await bundle.call(
          'exec',
          'c',
          'sh',
          '-c',
          'grep -c ^bee: /etc/passwd; cat /etc/group',
        );
        assert.deepEqual([inside.stdout, inside.exitCode], ['1\n', 0], inside.stderr);
        await bundle.call('delete', '--force', 'c');
      }
    } finally {
      other.kill('SIGKILL');
    }
  });

  it('runs programs of exec as a mapped user if it has a user namespace', async () => {
    for (const name of ['dev', 'proc', 'sys', 'out'])
      mkdirSync(join(bundle.rootfs, name), { recursive: true });
    const ids = [{ containerID: 0, hostID: 100_000, size: 70_000 }];
    const namespaces = ['pid', 'network', 'ipc', 'uts', 'mount', 'user'].map((type) => ({ type }));
    await create(['sleep', '60'], { linux: { namespaces, uidMappings: ids, gidMappings: ids } });
    await bundle.call('start', 'c');
    const { pid } = await state();
    const inside = await bundle.call(
      'exec',
      '-u',
      '1000',
      'c',
      'sh',
      '-c',
      'readlink /proc/self/ns/user; id -u',
    );
    assert.equal(inside.stdout, `${readlinkSync(`/proc/${pid}/ns/user`)}\n1000\n`, inside.stderr);
    assert.match(readFileSync(`/proc/${pid}/status`, 'utf8'), /^Uid:\t100000\t/m);
  });

  it('sends its terminal with the correct size to the console socket', { skip: skipReceiver }, async () => {
    const path = join(bundle.folder, 'console.sock');
    const receiver = spawn('/usr/bin/python3', ['-c', CONSOLE_RECEIVER, path], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    // The receiver can end before the `start` command.
    const ended = new Promise((resolve) => receiver.once('close', resolve));
    let received = '';
    receiver.stdout.on('data', (chunk: Buffer) => {
      received += chunk.toString();
    });
    try {
      await until(() => received.includes('listening'));
      bundle.write(['sh', '-c', 'stty size; tty; test -c /dev/console && echo console'], {
        process: { terminal: true, consoleSize: { height: 31, width: 97 } },
      });
      const refused = await bundle.call('create', '--bundle', bundle.folder, 'c');
      assert.match(refused.stderr, /without setting console socket/);
      const made = await bundle.call('create', '--bundle', bundle.folder, '--console-socket', path, 'c');
      assert.equal(made.exitCode, 0, made.stderr);
      await bundle.call('start', 'c');
      await ended;
      assert.match(received, /31 97\r\n\/dev\/pts\/0\r\nconsole\r\n/);
    } finally {
      receiver.kill('SIGKILL');
    }
  });

  it('cannot use control groups of systemd, and the error suggests a solution', async () => {
    const refused = await bundle.call('--systemd-cgroup', 'create', '--bundle', bundle.folder, 'c');
    assert.equal(refused.exitCode, 1);
    assert.match(refused.stderr, /--systemd-cgroup is not supported: .*native\.cgroupdriver=cgroupfs/);
  });

  it('writes errors and warnings to the log in the format of containerd', async () => {
    const log = join(bundle.folder, 'log.json');
    bundle.write(['nosuch']);
    await bundle.call('--log', log, '--log-format', 'json', 'create', '--bundle', bundle.folder, 'c');
    const { level, msg } = JSON.parse(readFileSync(log, 'utf8'));
    assert.equal(level, 'error');
    assert.match(msg, /executable file not found/);
    writeFileSync(log, '');
    bundle.write(['true'], { process: { capabilities: { bounding: ['CAP_TEST'] } } });
    await bundle.call('--log', log, '--log-format', 'json', 'run', '--bundle', bundle.folder, 'c');
    const warned = JSON.parse(readFileSync(log, 'utf8'));
    assert.deepEqual(
      [warned.level, warned.msg],
      ['warning', 'process.capabilities: ignored unknown capabilities: CAP_TEST'],
    );
  });
});
