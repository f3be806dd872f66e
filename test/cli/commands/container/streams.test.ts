import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import { SkepError } from '../../../../lib/errors.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { withDaemon } from '../../daemon-double.ts';
import { bytes, deferred, emit, outcomeOf, runDouble, typing } from './run-double.ts';
import { CONTAINER_ID, echo, type Program, sampleContainer } from './sample-containers.ts';

describe('skep run in the foreground', () => {
  const both = emit(
    { data: bytes('out') },
    { stream: 'stderr', data: bytes('err') },
    { closed: true, exitCode: 0 },
  );

  it('creates the container, and attaches before it starts', async () => {
    const { containers, headers, specs } = runDouble(emit({ closed: true, exitCode: 0 }));
    const { exitCode, stderr } = await outcomeOf('run --name x web:1 ls -l', containers);
    assert.equal(exitCode, 0, stderr);
    assert.deepEqual(specs[0]?.container.args, ['ls', '-l']);
    const attach = { reference: CONTAINER_ID, stdin: false, output: true, start: true };
    assert.deepEqual(headers[0]?.attach, attach);
  });

  it('separates standard output and standard error', async () => {
    const outcome = await outcomeOf('run web:1', runDouble(both).containers);
    assert.equal(outcome.bytes.toString(), 'out');
    assert.equal(outcome.errorBytes.toString(), 'err');
  });

  it('shows only the streams given by --attach', async () => {
    const outcome = await outcomeOf('run -a stderr web:1', runDouble(both).containers);
    assert.equal(outcome.bytes.toString(), '');
    assert.equal(outcome.errorBytes.toString(), 'err');
  });

  for (const exitCode of [0, 1, 42, 137, 255]) {
    it(`exits with the exit code ${exitCode} of the container`, async () => {
      const { containers } = runDouble(emit({ closed: true, exitCode }));
      assert.equal((await outcomeOf('run web:1', containers)).exitCode, exitCode);
    });
  }

  it('creates a missing source folder for -v, but not for --mount', async () => {
    const folder = makeFolder();
    const { containers, specs } = runDouble(emit({ closed: true, exitCode: 0 }));
    const mount = `type=bind,source=${folder}/named,target=/b`;
    await outcomeOf(`run -v ${folder}/made/deep:/a --mount ${mount} web:1`, containers);
    assert.deepEqual(await readdir(folder, { recursive: true }), ['made', 'made/deep']);
    assert.equal(specs[0]?.container.mounts.length, 2);
  });

  it('sends its input and the end of the input', async () => {
    const outcome = await outcomeOf('run -i web:1', runDouble(echo()).containers, { input: 'over and out' });
    assert.equal(outcome.bytes.toString(), 'over and out');
    assert.equal(outcome.exitCode, 0);
  });

  it('does not read its input without -i', async () => {
    const { containers, specs } = runDouble(emit({ closed: true, exitCode: 0 }));
    await outcomeOf('run -a stdin -a stdout web:1', containers, {
      typed: (async function* () {
        yield await Promise.reject(new Error('it was read'));
      })(),
    });
    assert.equal(specs[0]?.container.openStdin, undefined);
  });

  it('writes binary output unchanged', async () => {
    const block = Buffer.from(Array.from({ length: 65_536 }, (_, index) => index % 256));
    const program: Program = async function* () {
      for (let at = 0; at < 16; at++) yield { data: block };
      yield { closed: true, exitCode: 0 };
    };
    const outcome = await outcomeOf('run web:1', runDouble(program).containers);
    assert.ok(outcome.bytes.equals(Buffer.concat(Array.from({ length: 16 }, () => block))));
  });

  it('limits the output that is in transit to a slow reader', async () => {
    let sent = 0;
    const isStopped = deferred<void>();
    const resume = deferred<void>();
    const total = 2_000;
    const program: Program = async function* () {
      for (; sent < total; sent++) yield { data: Buffer.alloc(32_768) };
      yield { closed: true, exitCode: 0 };
    };
    let taken = 0;
    const outcome = outcomeOf('run web:1', runDouble(program).containers, {
      input: '',
      takeBytes: async (part) => {
        taken += part.length;
        isStopped.resolve();
        await resume.promise;
      },
    });
    await isStopped.promise;
    // Wait until the program is blocked because nothing reads its output.
    for (let before = -1; before !== sent;) {
      before = sent;
      for (let turn = 0; turn < 200; turn++) await new Promise((resolve) => setImmediate(resolve));
    }
    assert.ok(sent < total / 2, `${sent} of ${total} pieces were sent while nothing read them`);
    resume.resolve();
    assert.equal((await outcome).exitCode, 0);
    assert.equal(taken, total * 32_768);
  });

  it('ends with --rm after the container is removed', async () => {
    const { containers, asked } = runDouble(emit({ closed: true, exitCode: 3 }));
    assert.equal((await outcomeOf('run --rm web:1', containers)).exitCode, 3);
    assert.deepEqual(asked, ['wait removed']);
    const gone = runDouble(emit({ closed: true, exitCode: 3 }), {
      wait: async () => {
        throw new SkepError('NOT_FOUND', 'no such container');
      },
    });
    assert.equal((await outcomeOf('run --rm web:1', gone.containers)).exitCode, 3);
  });

  it('reads the exit code from the container if the stream ends without one', async () => {
    const ended = { inspect: async () => sampleContainer({ state: 'exited', exitCode: 9 }) };
    const closed = emit({ closed: true });
    assert.equal((await outcomeOf('run web:1', runDouble(closed, ended).containers)).exitCode, 9);
    const running = await outcomeOf('run web:1', runDouble(closed).containers);
    assert.equal(running.exitCode, 125);
    assert.match(running.stderr, /lost the connection to web; the container is still running/);
  });

  const failures: readonly (readonly [exitCode: number, message: string])[] = [
    [127, 'exec: "foo": executable file not found in $PATH (step 71, exec foo, ENOENT)'],
    [126, 'exec: "/etc": permission denied (step 71, exec /etc, EACCES)'],
    [125, 'port 80 is taken by container db'],
  ];
  for (const [exitCode, message] of failures) {
    it(`exits with ${exitCode} if the start fails: ${message.slice(0, 30)}`, async () => {
      const { containers, asked } = runDouble(echo(), {
        // biome-ignore lint/correctness/useYield: a stream that is refused has no message.
        attach: async function* () {
          throw new SkepError('FAILED_PRECONDITION', message);
        },
      });
      const outcome = await outcomeOf('run --rm web:1 foo', containers);
      assert.equal(outcome.exitCode, exitCode);
      assert.match(outcome.stderr, /^Error: .+\n$/);
      assert.deepEqual(asked, ['remove true']);
    });
  }

  it('keeps a container that did not start, unless --rm is given', async () => {
    const { containers, asked } = runDouble(echo(), {
      // biome-ignore lint/correctness/useYield: a stream that is refused has no message.
      attach: async function* () {
        throw new SkepError('FAILED_PRECONDITION', 'port 80 is taken');
      },
    });
    assert.equal((await outcomeOf('run web:1', containers)).exitCode, 125);
    assert.deepEqual(asked, []);
  });

  it('explains how to get a missing image', async () => {
    const refuse = async () => {
      throw new SkepError('NOT_FOUND', 'no such image: web:1');
    };
    await withDaemon({ containers: { create: refuse }, local: { inspectImage: refuse } }, async ({ run }) => {
      const outcome = await run(['run', '--pull', 'never', 'web:1'], { input: '' });
      assert.equal(outcome.exitCode, 125);
      assert.match(outcome.stderr, /web:1 \(without a registry, use skep image load -i FILE, or skep image/);
    });
  });

  it('refuses -it before it creates a container if standard input is not a terminal', async () => {
    const { containers, specs } = runDouble(echo());
    const outcome = await outcomeOf('run -it web:1', containers, { input: '' });
    assert.equal(outcome.exitCode, 125);
    assert.match(outcome.stderr, /the input device is not a TTY/);
    assert.equal(specs.length, 0);
    const alone = await outcomeOf('run -t web:1', runDouble(emit({ closed: true, exitCode: 0 })).containers, {
      input: '',
    });
    assert.equal(alone.exitCode, 0, '-t without -i works without a terminal');
    assert.equal(alone.rawMode.entered, 0);
  });
});

describe('skep run -d', () => {
  it('prints the ID and does not attach', async () => {
    const { containers, asked, headers } = runDouble(echo());
    assert.equal((await outcomeOf('run -d web:1', containers)).stdout, `${CONTAINER_ID}\n`);
    assert.deepEqual(asked, ['start']);
    assert.equal(headers.length, 0);
    assert.equal((await outcomeOf('run -d -a stdin web:1', containers)).exitCode, 125);
  });

  it('writes the ID to --cidfile, and refuses an existing file', async () => {
    const { containers, specs } = runDouble(echo());
    await withDaemon({ containers }, async ({ run, folder }) => {
      const file = join(folder, 'cid');
      assert.equal((await run(['run', '-d', '--cidfile', file, 'web:1'])).exitCode, 0);
      assert.equal(await readFile(file, 'utf8'), CONTAINER_ID);
      const again = await run(['run', '-d', '--cidfile', file, 'web:1']);
      assert.equal(again.exitCode, 125);
      assert.match(again.stderr, /cannot create the container ID file/);
      assert.equal(specs.length, 1);
    });
  });
});
describe('the terminal of skep run -it', () => {
  it('is in raw mode while the stream is open, and is restored after errors', async () => {
    const fine = await outcomeOf('run -it web:1', runDouble(emit({ closed: true, exitCode: 0 })).containers, {
      typed: typing([]),
    });
    assert.deepEqual(fine.rawMode, { entered: 1, left: 1 });
    const broken: Program = async function* () {
      yield { data: bytes('x') };
      throw new SkepError('UNAVAILABLE', 'the daemon stops');
    };
    const outcome = await outcomeOf('run -it web:1', runDouble(broken).containers, { typed: typing([]) });
    assert.deepEqual(outcome.rawMode, { entered: 1, left: 1 });
    assert.equal(outcome.exitCode, 125);
  });

  it('sends its size at the start and after each change', async () => {
    let resize: () => void = () => undefined;
    let size = { columns: 80, rows: 24 };
    const sizes: unknown[] = [];
    const { containers, headers } = runDouble(async function* (inputs) {
      yield { data: bytes('$ ') };
      for await (const input of inputs) {
        sizes.push(input.size);
        break;
      }
      yield { closed: true, exitCode: 0 };
    });
    await outcomeOf('run -it web:1', containers, {
      typed: typing([]),
      size: () => size,
      onResizable: (callback) => {
        resize = callback;
      },
      takeBytes: async () => {
        size = { columns: 132, rows: 50 };
        resize();
      },
    });
    assert.deepEqual(headers[0]?.attach?.size, { columns: 80, rows: 24 });
    assert.deepEqual(sizes, [{ columns: 132, rows: 50 }]);
  });

  /** Types these pieces. The last one follows when the output equals `expected`. */
  async function outcomeOfTyping(line: string, pieces: readonly string[], expected: string) {
    const { containers, asked } = runDouble(async function* (inputs) {
      for await (const input of inputs) yield { data: input.data };
    });
    const echoed = deferred<void>();
    let shown = '';
    const outcome = await outcomeOf(line, containers, {
      typed: (async function* () {
        yield* pieces.slice(0, -1).map(bytes);
        await echoed.promise;
        yield bytes(pieces.at(-1) ?? '');
        await new Promise(() => undefined);
      })(),
      takeBytes: async (part) => {
        shown += Buffer.from(part).toString();
        if (shown === expected) echoed.resolve();
      },
    });
    return { outcome, asked, shown };
  }

  it('detaches with the detach keys, and the container keeps running', async () => {
    const { outcome, asked, shown } = await outcomeOfTyping('run -it --rm web:1', ['a', '\x10', '\x11'], 'a');
    assert.equal(outcome.exitCode, 0);
    assert.equal(shown, 'a');
    assert.match(outcome.stderr, /read escape sequence/);
    assert.deepEqual(outcome.rawMode, { entered: 1, left: 1 });
    assert.deepEqual(asked, [], 'skep does not wait until the container is removed');
  });

  it('supports other detach keys, and then forwards the default ones', async () => {
    const pieces = ['\x10\x11', '\x01', 'b', '\x01', 'd'];
    const line = 'run -it --detach-keys ctrl-a,d web:1';
    const { outcome, shown } = await outcomeOfTyping(line, pieces, '\x10\x11\x01b');
    assert.equal(outcome.exitCode, 0);
    assert.equal(shown, '\x10\x11\x01b');
  });

  it('changes its size briefly on attach, so that the program redraws', async () => {
    const sizes: unknown[] = [];
    const tty = sampleContainer({}, { tty: true, interactive: true });
    const program: Program = async function* (inputs, header) {
      sizes.push(header.attach?.size);
      for await (const input of inputs) {
        sizes.push(input.size);
        break;
      }
      yield { closed: true, exitCode: 4 };
    };
    const { containers } = runDouble(program, { inspect: async () => tty });
    const options = { typed: typing([]), size: () => ({ columns: 80, rows: 24 }) };
    assert.equal((await outcomeOf('attach web', containers, options)).exitCode, 4);
    assert.deepEqual(sizes, [
      { columns: 80, rows: 25 },
      { columns: 80, rows: 24 },
    ]);
  });
});

describe('a signal to skep run', () => {
  /** Sends these signals when the first output arrives. The container ends after the last one. */
  async function outcomeOfSignals(line: string, names: readonly NodeJS.Signals[]) {
    const reached = deferred<void>();
    const double = runDouble(
      async function* () {
        yield { data: bytes('up') };
        await reached.promise;
        yield { closed: true, exitCode: 143 };
      },
      {
        kill: async ({ signal }) => {
          // Delay the first signal, to find out whether the next one overtakes it.
          for (let turn = 0; turn < 50 && signal === 'HUP'; turn++) {
            await new Promise((resolve) => setImmediate(resolve));
          }
          double.asked.push(`kill ${signal}`);
          if (double.asked.length === names.length) reached.resolve();
          return {};
        },
      },
    );
    let send: (name: NodeJS.Signals) => void = () => undefined;
    const outcome = await outcomeOf(line, double.containers, {
      input: '',
      onSignals: (sender) => {
        send = sender;
      },
      takeBytes: async () => {
        for (const name of names) send(name);
      },
    });
    reached.resolve();
    return { outcome, asked: double.asked };
  }

  it('is forwarded to the container in order, and skep waits until the container ends', async () => {
    const { outcome, asked } = await outcomeOfSignals('run web:1', ['SIGHUP', 'SIGUSR1', 'SIGINT']);
    assert.deepEqual(asked, ['kill HUP', 'kill USR1', 'kill INT']);
    assert.equal(outcome.exitCode, 143);
  });

  it('ends only skep with --sig-proxy=false', async () => {
    const { outcome, asked } = await outcomeOfSignals('run --sig-proxy=false web:1', ['SIGTERM']);
    assert.deepEqual(asked, []);
    assert.equal(outcome.exitCode, 143);
  });

  it('ends only skep with -t', async () => {
    const { outcome, asked } = await outcomeOfSignals('run -t web:1', ['SIGINT']);
    assert.deepEqual(asked, []);
    assert.equal(outcome.exitCode, 130);
  });

  it('is ignored after the container has ended', async () => {
    const { containers } = runDouble(
      async function* () {
        yield { data: bytes('up') };
        yield { closed: true, exitCode: 0 };
      },
      {
        kill: async () => {
          throw new SkepError('FAILED_PRECONDITION', 'it does not run');
        },
      },
    );
    let send: (name: NodeJS.Signals) => void = () => undefined;
    const outcome = await outcomeOf('run web:1', containers, {
      input: '',
      onSignals: (sender) => {
        send = sender;
      },
      takeBytes: async () => send('SIGINT'),
    });
    assert.equal(outcome.exitCode, 0);
    assert.equal(outcome.stderr, '');
  });
});
