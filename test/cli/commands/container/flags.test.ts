import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { programFailureExitCode, runFailureExitCode } from '../../../../cli/commands/container/exit-codes.ts';
import type { Flags } from '../../../../cli/flag-values.ts';
import { UsageError } from '../../../../cli/usage.ts';
import { parseDetachKeys, scanForDetach } from '../../../../lib/containers/detach-keys.ts';
import { SkepError } from '../../../../lib/errors.ts';
import { specOf } from './sample-containers.ts';

describe('detach keys', () => {
  it('are parsed from a list', () => {
    assert.deepEqual(parseDetachKeys(undefined), [16, 17]);
    assert.deepEqual(parseDetachKeys('ctrl-a,d'), [1, 100]);
    assert.deepEqual(parseDetachKeys('ctrl-@,ctrl-[,ctrl-\\,ctrl-],ctrl-^,ctrl-_'), [0, 27, 28, 29, 30, 31]);
    assert.deepEqual(parseDetachKeys(''), []);
    for (const text of ['ctrl-1', 'ab', 'ctrl-a,', 'ctrl-'])
      assert.throws(() => parseDetachKeys(text), UsageError);
  });

  const byte = fc.integer({ min: 0, max: 1 });
  const keysOf = fc.array(byte, { minLength: 1, maxLength: 4 });

  /** Returns the index at which the sequence is first complete. */
  function endOfSequence(keys: readonly number[], typed: readonly number[]): number {
    return typed.findIndex(
      (_, at) =>
        at + 1 >= keys.length && keys.every((key, index) => typed[at + 1 - keys.length + index] === key),
    );
  }

  it('are found across reads, and earlier input is forwarded', async () => {
    await fc.assert(
      fc.property(keysOf, fc.array(fc.array(byte, { maxLength: 5 }), { maxLength: 8 }), (keys, pieces) => {
        let matched = 0;
        const passed: number[] = [];
        let detached = false;
        for (const piece of pieces) {
          const scan = scanForDetach(keys, matched, Uint8Array.from(piece));
          matched = scan.matched;
          passed.push(...scan.passed);
          if (scan.detached) {
            detached = true;
            break;
          }
        }
        const typed = pieces.flat();
        const end = endOfSequence(keys, typed);
        assert.equal(detached, end >= 0);
        const held = keys.slice(0, matched);
        const expected = end < 0 ? typed : typed.slice(0, end + 1 - keys.length);
        assert.deepEqual([...passed, ...(detached ? [] : held)], expected);
      }),
      { numRuns: 1_000 },
    );
  });
});

describe('the exit code of a failure', () => {
  const error = (message: string, cause?: string) =>
    new SkepError('FAILED_PRECONDITION', message, cause === undefined ? {} : { cause: new Error(cause) });

  it('is 127 for a missing program, 126 for one that cannot run, and 125 for other errors', () => {
    const missing = error(
      'container x: exec: "foo": executable file not found in $PATH (step 71, exec foo, ENOENT)',
    );
    const denied = error(
      'container x: exec: "/etc/passwd": permission denied (step 71, exec /etc/passwd, EACCES)',
    );
    const format = error('cannot start x', 'exec /bin/x: Exec format error');
    assert.equal(runFailureExitCode(missing), 127);
    assert.equal(runFailureExitCode(denied), 126);
    assert.equal(runFailureExitCode(format), 126);
    assert.equal(runFailureExitCode(error('no such image: web:1')), 125);
    assert.equal(
      runFailureExitCode(error('mount /src: no such file or directory (step 3, mount /src, ENOENT)')),
      125,
    );
    assert.equal(programFailureExitCode(error('permission denied')), undefined);
  });
});

describe('the specification of skep run', () => {
  it('has a bridge, no restart and the command of the image without flags', () => {
    const { container, ...others } = specOf({}, ['sh', '-c', 'x']);
    assert.deepEqual(others, {
      name: '',
      limits: {},
      reservations: {},
      restart: { name: 'no', maxRetries: 0 },
      network: 'bridge',
      ports: [],
      publishAll: false,
      autoRemove: false,
    });
    assert.deepEqual(container.args, ['sh', '-c', 'x']);
    assert.deepEqual(container.command, []);
    assert.equal('openStdin' in container, false);
    assert.equal('controlGroup' in container, false);
  });

  it("supports Docker's flags for the process, its environment and its files", () => {
    const { container } = specOf(
      {
        interactive: true,
        tty: true,
        env: ['A=1', 'HOME', 'NOT_SET'],
        label: ['a=b'],
        labelFile: ['labels'],
        addHost: ['db:10.0.0.1', 'six:[::1]', 'eq=10.0.0.2'],
        groupAdd: ['audio'],
        dns: ['9.9.9.9'],
        dnsOpt: ['ndots:1'],
        ulimit: ['nofile=10'],
        sysctl: ['net.core.somaxconn=9'],
        capDrop: ['all'],
        stopTimeout: '3',
        user: 'u:g',
        workdir: '/w',
        hostname: 'h',
        shmSize: '1m',
        init: true,
        readOnly: true,
      },
      [],
      { labels: '# none\nfrom=file\na=file\n' },
    );
    assert.equal(container.openStdin, true);
    assert.equal(container.tty, true);
    assert.deepEqual(container.env, ['A=1', 'HOME=/root']);
    assert.deepEqual(container.labels, { from: 'file', a: 'b' });
    assert.deepEqual(container.hosts, ['10.0.0.1 db', '::1 six', '10.0.0.2 eq']);
    assert.deepEqual(container.groups, ['audio']);
    assert.deepEqual(container.dns, ['9.9.9.9']);
    assert.deepEqual(container.dnsOptions, ['ndots:1']);
    assert.deepEqual(container.ulimits, [{ name: 'nofile', soft: 10, hard: 10 }]);
    assert.deepEqual(container.capabilityDrop, ['ALL']);
    assert.equal(container.stopGracePeriodMs, 3_000);
    assert.equal(container.shmSizeBytes, 1_048_576);
    assert.equal(container.init && container.readOnlyRoot, true);
  });

  it('has an entrypoint of one word, or none if the flag is empty', () => {
    const split = specOf({ entrypoint: '/bin/a b' }, ['c']).container;
    assert.deepEqual([split.command, split.args], [['/bin/a b'], ['c']]);
    const without = specOf({ entrypoint: '' }, ['c', 'd']).container;
    assert.deepEqual([without.command, without.args], [['c', 'd'], []]);
  });

  it('has the given limits, and no limit for -1 or 0', () => {
    const spec = specOf({
      memory: '64m',
      cpus: '0.5',
      pidsLimit: '9',
      memoryReservation: '32m',
      memorySwap: '-1',
    });
    assert.deepEqual(spec.limits, { memoryBytes: 67_108_864, nanoCpus: 500_000_000, pids: 9 });
    assert.deepEqual(spec.reservations, { memoryBytes: 33_554_432 });
    assert.equal(spec.container.controlGroup?.memorySwapBytes, -1);
    assert.deepEqual(
      specOf({ pidsLimit: '-1', memory: '0', memorySwappiness: '-1', cpuShares: '0' }).limits,
      {},
    );
    assert.equal(specOf({ memorySwappiness: '-1' }).container.controlGroup, undefined);
    assert.equal(specOf({ memorySwappiness: '0' }).container.controlGroup?.memorySwappiness, 0);
  });

  it('contains devices, rates, namespaces and a log driver', () => {
    const { container } = specOf({
      device: ['/dev/fuse', '/dev/a:/dev/b', '/dev/a:r', '/dev/a:/dev/c:rw'],
      deviceCgroupRule: ['c 10:200 rwm'],
      deviceReadBps: ['/dev/sda:1mb'],
      pid: 'host',
      ipc: 'container:other',
      uts: 'host',
      userns: 'private',
      logOpt: ['max-size=1m'],
      privileged: true,
    });
    assert.deepEqual(
      container.devices?.mappings.map((device) => Object.values(device).join(' ')),
      ['/dev/fuse /dev/fuse rwm', '/dev/a /dev/b rwm', '/dev/a /dev/a r', '/dev/a /dev/c rw'],
    );
    assert.deepEqual(container.controlGroup?.readBytesPerSecond, [{ path: '/dev/sda', rate: 1_048_576 }]);
    const { pidMode, ipcMode, utsMode, usernsMode, logDriver, privileged } = container;
    assert.deepEqual([pidMode, ipcMode, utsMode, usernsMode], ['host', 'container:other', 'host', 'private']);
    assert.deepEqual(logDriver, { name: 'json-file', options: { 'max-size': '1m' } });
    assert.equal(privileged, true);
  });

  it('publishes exposed ports only with --publish-all, and each port once', () => {
    const flags = { expose: ['80-81'], publish: ['8080:80'] };
    assert.equal(specOf(flags).ports.length, 1);
    const all = specOf({ ...flags, publishAll: true }).ports;
    assert.deepEqual(
      all.map(({ hostPort, containerPort }) => [hostPort, containerPort]),
      [
        [8080, 80],
        [0, 81],
      ],
    );
  });

  const restarts = { no: 0, always: 0, 'unless-stopped': 0, 'on-failure': 0, 'on-failure:3': 3 };
  for (const [text, maxRetries] of Object.entries(restarts)) {
    it(`accepts the restart policy ${text}`, () => {
      assert.deepEqual(specOf({ restart: text }).restart, { name: text.split(':')[0], maxRetries });
    });
  }

  const refused: readonly (readonly [why: string, flags: Flags])[] = [
    ['an unknown restart policy', { restart: 'sometimes' }],
    ['retries for the restart policy always', { restart: 'always:3' }],
    ['retries that are not a number', { restart: 'on-failure:x' }],
    ['a restart policy with --rm', { restart: 'always', rm: true }],
    ['the host’s network and another one', { network: ['host', 'b'] }],
    ['a fixed address on the default bridge', { ip: '10.1.0.5' }],
    ['a network without a name', { network: ['alias=a'] }],
    ['an unknown option of a network', { network: ['name=a,mac=1'] }],
    ['published ports in the network of another container', { network: ['container:a'], publish: ['80'] }],
    ['a duplicate mount point', { volume: ['/a:/x'], tmpfs: ['/x'] }],
    ['an empty entrypoint without a command', { entrypoint: '' }],
    ['an unknown pull policy', { pull: 'sometimes' }],
    ['a platform that this machine cannot run', { platform: 'linux/s390x' }],
    ['an invalid platform', { platform: 'solid' }],
    ['two flags for the CPU limit', { cpus: '1', cpuQuota: '1000' }],
    ['an invalid PID mode', { pid: 'shareable' }],
    ['the UTS namespace of another container', { uts: 'container:a' }],
    ['invalid device permissions', { device: ['/dev/a:/dev/b:x'] }],
    ['a rate without a device', { deviceReadBps: ['1mb'] }],
    ['a host without an address', { addHost: ['db'] }],
    ['a negative stop timeout', { stopTimeout: '-1' }],
  ];
  for (const [why, flags] of refused) {
    it(`refuses ${why}`, () => {
      assert.throws(() => specOf(flags), UsageError);
    });
  }
});

describe('a capability in --cap-add and --cap-drop', () => {
  it('is added', () => {
    const { container } = specOf({ capAdd: ['KILL'], capDrop: ['KILL'] });
    assert.deepEqual([container.capabilityAdd, container.capabilityDrop], [['CAP_KILL'], []]);
  });
});
