import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand, runCommand } from '../../playground/command.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';
import { eventually } from '../harness/eventually.ts';

const PLAYGROUND = 't-tutorial';
const SKEP = join(projectRoot(), 'bin', 'skep');

/** A command of the page, and a part of its output, which the page shows as a comment below it. */
interface Step {
  readonly command: string;
  readonly expected: string | undefined;
}

/** Returns the commands in the `sh` blocks, with a separate playground, `folder` for /tmp, and shorter updates. */
function stepsOf(folder: string): readonly Step[] {
  const page = readFileSync(join(projectRoot(), 'docs/start/tutorial.md'), 'utf8');
  const script = [...page.matchAll(/^```sh\n([\s\S]*?)^```/gm)]
    .map(([, block]) => block)
    .join('')
    .replaceAll('parallelism: 3', 'parallelism: 3, monitor: 100ms')
    .replaceAll('/tmp/', `${folder}/`)
    .replaceAll(/bin\/skep playground (\w+)/g, `bin/skep playground $1 --name ${PLAYGROUND}`);
  const steps = script.matchAll(/^(.*<<'EOF'\n[\s\S]*?\nEOF|.+)\n(?:# (.*)\n)?/gm);
  return [...steps].map(([, command = '', expected]) => ({ command, expected }));
}

/** Runs a command in the clone, or in the shop's folder on the first host. */
async function run({ command, expected = '' }: Step, folder: string): Promise<void> {
  const isInClone = /^(bin\/skep|sh cluster-examples)/.test(command);
  const host = isInClone ? [] : [SKEP, 'playground', 'exec', '--name', PLAYGROUND, 'h1', '--'];
  const start = isInClone ? projectRoot() : join(folder, 'shop');
  const shell = ['env', 'no_proxy=*', 'sh', '-ec', `[ ! -d "$0" ] || cd "$0"\n${command}`, start];
  const { exitCode, stdout, stderr } = await runCommand([...host, ...shell], { timeoutMs: 60_000 });
  assert.equal(exitCode, 0, `${command}\n${stdout}${stderr}`);
  // A node is only disconnected for some seconds, which a busy machine can miss.
  const output = stdout.replace(' Down ', ' Disconnected ');
  assert.ok(output.includes(expected), `${command}\n${stdout}`);
}

/** Repeats a command that only looks at something, because a test is faster than a reader. */
async function runUntilExpected(step: Step, folder: string): Promise<void> {
  let failure: unknown;
  const succeeds = () =>
    run(step, folder).then(
      () => true,
      (thrown: unknown) => {
        failure = thrown;
        return false;
      },
    );
  await eventually(step.command, succeeds).catch(() => Promise.reject(failure));
}

it('the tutorial works in a playground', { skip: process.getuid?.() !== 0 && 'needs root' }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skep-tutorial-'));
  t.after(
    closeInAnyCase(async () => {
      await requireCommand([SKEP, 'playground', 'down', '--name', PLAYGROUND]);
      rmSync(folder, { recursive: true });
    }),
  );
  const steps = stepsOf(folder);
  assert.ok(steps.some(({ expected }) => expected !== undefined));
  for (const step of steps) {
    if (step.expected === undefined) await run(step, folder);
    else await runUntilExpected(step, folder);
  }
});
