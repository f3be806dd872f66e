import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import { wholeProgram } from '../../../cli/program.ts';
import { processTerminal } from '../../../cli/terminal.ts';
import { projectRoot } from '../../../platform/project.ts';
import { type CommandSurface, commandSurfaces } from './command-surface.ts';

/** Commands by release. Add entries for each release, but never remove any. */
interface ReleasedCommands extends CommandSurface {
  readonly paths: readonly string[];
}

const released: readonly ReleasedCommands[] = JSON.parse(
  readFileSync(join(projectRoot(), 'test', 'cli', 'released', 'commands.json'), 'utf8'),
);

function words(text: string): readonly string[] {
  return text.split(' ').filter((word) => word !== '');
}

function argumentCounts({ arguments: text }: CommandSurface): { least: number; most: number } {
  const all = words(text);
  const isVariadic = all.at(-1)?.endsWith('...') === true;
  return {
    least: all.filter((word) => word.startsWith('one')).length,
    most: isVariadic ? Number.POSITIVE_INFINITY : all.length,
  };
}

/** Returns what a script for the earlier release can no longer use. */
function missing(path: string, before: CommandSurface, now: CommandSurface | undefined): readonly string[] {
  if (now === undefined) return [path];
  const flags = words(now.flags);
  // A flag with an optional value also accepts one, and a flag without a value accepts `=true`.
  const accepted = (flag: string) =>
    flags.includes(flag) || flags.includes(`${flag}?`) || flags.includes(`${flag}=?`);
  const counts = [argumentCounts(before), argumentCounts(now)] as const;
  const takesFewer = counts[1].least > counts[0].least || counts[1].most < counts[0].most;
  return [
    ...words(before.flags)
      .filter((flag) => !accepted(flag))
      .map((flag) => `${path} ${flag}`),
    ...(takesFewer ? [`${path} with arguments: ${before.arguments}`] : []),
  ];
}

describe('the released command line', () => {
  it('still has all commands, arguments and flags', async () => {
    const now = commandSurfaces(await wholeProgram(processTerminal()));
    const gone = released.flatMap((before) =>
      before.paths.flatMap((path) => missing(path, before, now.get(path))),
    );
    assert.deepEqual(gone, []);
  });

  it('is compared by a function that finds incompatible changes', () => {
    const before = { arguments: 'one maybe', flags: '-e= --env= --rm --privileged=?' };
    const compare = (now: CommandSurface | undefined) => missing('skep x', before, now);
    assert.deepEqual(compare(before), []);
    assert.deepEqual(compare({ arguments: 'one maybe...', flags: `${before.flags} --new` }), []);
    assert.deepEqual(compare(undefined), ['skep x']);
    assert.deepEqual(compare({ ...before, flags: '-e= --env --rm=? --privileged=?' }), ['skep x --env=']);
    assert.equal(compare({ ...before, arguments: 'one one' }).length, 1);
    assert.equal(compare({ ...before, arguments: 'one' }).length, 1);
  });
});
