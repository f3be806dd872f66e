import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { BuildMessage } from '../../../proto/messages.ts';
import { until } from '../../daemon/local-node.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { skipReason } from '../containers/executor/test-node.ts';
import { startBuildNode } from './build-node.ts';

const SECRET = 'zebra-crossing-4711';

describe('RUN of a build', { skip: skipReason }, () => {
  const node = duringSuite(startBuildNode);

  it('mounts files of the context, a stage or an image, and discards changes to them', async () => {
    const built = await node.build(
      `FROM box AS other
RUN echo staged > /staged
FROM box
RUN --mount=type=bind,target=/ctx cat /ctx/one && ! touch /ctx/new 2>/dev/null
RUN --mount=type=bind,target=/ctx,rw echo two > /ctx/one && cat /ctx/one
RUN --mount=type=bind,source=one,target=/single cat /single
RUN --mount=type=bind,from=other,source=/staged,target=/s --mount=type=bind,from=box,target=/whole cat /s && ls -d /whole/bin
`,
      { one: 'one\n' },
    );
    assert.equal(built.output, 'one\ntwo\none\nstaged\n/whole/bin\n');
    assert.deepEqual(await node.changes(built.imageId), []);
  });

  it('takes the source of a mount as a path, also with the characters of wildcards', async () => {
    const text = `FROM box AS other
COPY app /app
FROM box
RUN --mount=source=app/[id],target=/m cat /m/page
RUN --mount=source=app/[id],target=/m,rw cat /m/page
RUN --mount=from=other,source=/app/[id],target=/m cat /m/page
`;
    const build = (page: string) => node.build(text, { 'app/[id]/page': page, 'app/i/page': 'other' });
    assert.equal((await build('1')).output, '111');
    assert.equal((await build('2')).output, '222');
    await assert.rejects(
      node.build('FROM box\nRUN --mount=source=o*,target=/m true\n', { one: '' }),
      /"o\*" does not exist in the context/,
    );
  });

  it('has all privileges with --security=insecure, if the user allows it', async () => {
    const command = 'mkdir -p /m && mount -t tmpfs none /m 2>/dev/null && echo mounted || echo refused';
    const text = `FROM box\nRUN ${command}\nRUN --security=insecure ${command}\n`;
    const built = await node.build(text, {}, { allow: ['security.insecure'] });
    assert.equal(built.output, 'refused\nmounted\n');
    await assert.rejects(node.build(text), /Dockerfile:3:16: RUN --security=insecure is not allowed/);
  });

  it('keeps a cache mount between builds, with the requested mode and owner, and out of the image', async () => {
    const add = (line: string) =>
      node.build(
        `FROM box\nRUN --mount=type=cache,target=/cache,id=things,mode=0750,uid=1000 echo ${line} >> /cache/log && cat /cache/log && stat -c '%a %u' /cache\n`,
      );
    assert.equal((await add('first')).output, 'first\n750 1000\n');
    const second = await add('second');
    assert.equal(second.output, 'first\nsecond\n750 1000\n');
    assert.deepEqual(await node.changes(second.imageId), []);
  });

  it('uses a locked cache mount in one step at a time, and gives parallel steps separate private ones', async () => {
    const command = (sharing: string) =>
      `RUN --mount=type=cache,target=/c,id=${sharing},sharing=${sharing} test ! -e /c/busy && touch /c/busy && sleep 0.3 && rm /c/busy && echo ok`;
    for (const sharing of ['locked', 'private']) {
      const built = await node.build(
        `FROM box AS a\n${command(sharing)}\nFROM box AS b\n${command(sharing)} b\nFROM box\nCOPY --from=a /etc/passwd /a\nCOPY --from=b /etc/passwd /b\n`,
      );
      assert.match(built.output, /ok\n/);
      assert.equal(built.steps.filter((step) => step.startsWith('failed')).length, 0);
    }
  });

  it('says why it waits for another build', async () => {
    const step = 'FROM box\nRUN --mount=type=cache,target=/c,id=held,sharing=locked echo begun && sleep 1000';
    const ending = new AbortController();
    const builds: Promise<unknown>[] = [];
    const outputOf = (text: string, expected: string) =>
      new Promise<void>((resolve, reject) => {
        const look = ({ output }: BuildMessage) =>
          Buffer.from(output?.data ?? []).includes(expected) && resolve();
        builds.push(node.build(text, {}, {}, ending.signal, look).catch(reject));
      });
    try {
      await outputOf(step, 'begun');
      await Promise.all([
        outputOf(step, 'waiting for the same step of another build'),
        outputOf(`${step}1`, 'waiting for the locked cache held'),
      ]);
    } finally {
      ending.abort();
      await Promise.all(builds);
    }
  });

  it('gives a secret only to the step that mounts it, and stores it nowhere', async () => {
    const secrets = [{ id: 'key', value: Buffer.from(SECRET) }];
    // The step prints the secret in ROT13, so that the search below does not find the output.
    const rotated = execFileSync('tr', ['a-z', 'n-za-m'], { input: SECRET, encoding: 'utf8' });
    const built = await node.build(
      `FROM box
RUN --mount=type=secret,id=key,mode=0400,uid=1000 stat -c '%a %u' /run/secrets/key && wc -c < /run/secrets/key
RUN --mount=type=secret,id=key,env=KEY echo "$KEY" | tr a-z n-za-m
RUN --mount=type=secret,id=absent ls /run/secrets/absent 2>&1 || echo none
`,
      {},
      { secrets },
    );
    assert.equal(
      built.output,
      `400 1000\n${SECRET.length}\n${rotated}\nls: /run/secrets/absent: No such file or directory\nnone\n`,
    );
    const found = spawnSync('grep', ['-r', '-l', SECRET, node.node.folder]);
    assert.equal(found.stdout.toString(), '');
    await assert.rejects(
      node.build('FROM box\nRUN --mount=type=secret,id=key,required=true cat /run/secrets/key\n'),
      /Dockerfile:2:1: .*the required secret key is missing/,
    );
  });

  it('uses the default network or none', async () => {
    const links = 'ls /sys/class/net | tr "\\n" " "';
    const built = await node.build(
      `FROM box\nRUN --network=default ip route | grep -c default && grep -c nameserver /etc/resolv.conf\nRUN --network=none ${links}\n`,
    );
    assert.match(built.output, /^1\n1\nlo $/);
  });

  it('runs independent stages in parallel, and cancels all of them when one fails', async () => {
    const wait = (own: string, other: string) =>
      `RUN --mount=type=cache,target=/c,id=meet touch /c/${own} && for i in $(seq 100); do test -e /c/${other} && exit 0; sleep 0.05; done; exit 1`;
    await node.build(
      `FROM box AS a\n${wait('a', 'b')}\nFROM box AS b\n${wait('b', 'a')}\nFROM box\nCOPY --from=a /etc/passwd /a\nCOPY --from=b /etc/passwd /b\n`,
    );
    const messages: BuildMessage[] = [];
    const failing = node.build(
      'FROM box AS slow\nRUN sleep 60\nFROM box AS wrong\nRUN sleep 0.2; exit 5\nFROM box\nCOPY --from=slow /etc/passwd /a\nCOPY --from=wrong /etc/passwd /b\n',
      {},
      {},
      undefined,
      (message) => messages.push(message),
    );
    await assert.rejects(failing, /Dockerfile:4:1: RUN sleep 0\.2; exit 5: exit code 5/);
    const ends = messages.flatMap(({ step }) => (step === undefined ? [] : [`${step.state} ${step.name}`]));
    assert.ok(ends.includes('canceled [slow 2/2] RUN sleep 60'));
  });

  it('stops when the client cancels the build, and leaves nothing behind', async () => {
    const cancellation = new AbortController();
    const building = node.build(
      'FROM box\nRUN echo begun && sleep 60\n',
      {},
      {},
      cancellation.signal,
      ({ output }) => {
        if (output !== undefined) cancellation.abort();
      },
    );
    await assert.rejects(building, /./);
    await until('the end of the build', () => leftovers().length === 0);
  });

  function leftovers(): readonly string[] {
    const { folder, dataRoot } = node.node;
    const mounts = readFileSync('/proc/self/mounts', 'utf8')
      .split('\n')
      .filter((line) => line.includes(folder));
    const running = execFileSync('ps', ['-eo', 'args'], { encoding: 'utf8' });
    return [
      ...mounts,
      ...readdirSync(join(dataRoot, 'build/work')),
      ...readdirSync(join(folder, 'run/build-secrets')),
      ...(existsSync(join(folder, 'run/containers'))
        ? readdirSync(join(folder, 'run/containers'))
        : []
      ).filter((name) => name.startsWith('build-')),
      ...running.split('\n').filter((line) => line === 'sleep 4242'),
    ];
  }

  it('leaves nothing behind when the daemon is killed during a step', async () => {
    const secrets = [{ id: 'key', value: Buffer.from(SECRET) }];
    let hasStarted = false;
    const building = node.build(
      'FROM box\nRUN --mount=type=secret,id=key --mount=type=cache,target=/c echo begun && sleep 4242\n',
      {},
      { secrets },
      undefined,
      ({ output }) => {
        hasStarted ||= output !== undefined;
      },
    );
    building.catch(() => undefined);
    await until('the start of the command', () => hasStarted);
    assert.notDeepEqual(leftovers(), []);
    await node.node.crash();
    await assert.rejects(building, /./);
    await node.node.restart();
    await until('the end of the build', () => leftovers().length === 0);
    assert.equal((await node.build('FROM box\nRUN echo again\n')).output, 'again\n');
  });
});
