import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import type { Command } from 'commander';
import { specOfContainer } from '../../../cli/commands/container/core/container-spec.ts';
import { applyUpdateFlags, specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import { wholeProgram } from '../../../cli/program.ts';
import { processTerminal } from '../../../cli/terminal.ts';
import type { SkepCommand } from '../../../cli/usage.ts';
import { describeError } from '../../../lib/errors.ts';
import { validateLocalContainer } from '../../../lib/validation/local-container.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';
import { projectRoot } from '../../../platform/project.ts';
import { CREATE, type FlagLines, RUN, SERVICE_CREATE, SERVICE_UPDATE } from './docker-flags.ts';

const INPUTS = {
  environment: {},
  files: { variables: 'A=1', labels: 'a=b' },
  resolvePath: (path: string) => path,
  platform: { os: 'linux', architecture: 'amd64', variant: '' },
};

/** Validates the flags of each command, as the command does before it sends a request. */
const READ: Readonly<Record<string, (flags: Flags) => void>> = {
  'service create': (flags) =>
    validateServiceSpec(specOfCreate('web:1', [], { name: 'web', ...flags }, INPUTS)),
  'service update': (flags) => {
    const mode = flags.maxConcurrent === undefined ? 'replicated' : 'replicated-job';
    const existing = specOfCreate('web:1', [], { name: 'web', mode }, INPUTS);
    validateServiceSpec(applyUpdateFlags(existing, flags, INPUTS));
  },
  run: (flags) => validateLocalContainer(specOfContainer('web:1', [], flags, INPUTS)),
  create: (flags) => validateLocalContainer(specOfContainer('web:1', [], flags, INPUTS)),
};

/** Returns the description of each flag of a command from the page. */
function descriptionsOf(page: string, title: string): ReadonlyMap<string, string> {
  const table = page.split('\n').filter((line) => line.startsWith('|'));
  let column = -1;
  const descriptions = new Map<string, string>();
  for (const row of table) {
    const cells = row.split(/(?<!\\)\|/).map((cell) => cell.trim());
    if (cells.some((cell) => /^`(?:run|service create)`$/.test(cell))) column = cells.indexOf(`\`${title}\``);
    else
      for (const [, flag = ''] of (cells[column] ?? '').matchAll(/`(--[^`]+)`/g))
        descriptions.set(flag, cells.at(-2) ?? '');
  }
  return descriptions;
}

function commandOf(program: SkepCommand, path: string): Command {
  return path.split(' ').reduce<Command>((parent, name) => {
    const child = parent.commands.find((command) => command.name() === name);
    assert.ok(child !== undefined, path);
    return child;
  }, program);
}

describe("the table of Docker's flags", () => {
  const page = readFileSync(join(projectRoot(), 'docs/reference/docker-flags.md'), 'utf8');
  let program: SkepCommand;
  before(async () => {
    program = await wholeProgram(processTerminal());
  });

  /** Returns the error for a line, or an empty string. */
  function refusalOf(path: string, words: readonly string[]): string {
    const command = commandOf(program, path);
    command.exitOverride().configureOutput({ writeOut: () => undefined, writeErr: () => undefined });
    command.action((...given: unknown[]) => {
      const flags = given.at(-2) as Flags;
      READ[path]?.(flags);
    });
    try {
      command.parse([...words, 'web:1'], { from: 'user' });
      return '';
    } catch (thrown) {
      return words.includes('--help') ? '' : describeError(thrown);
    }
  }

  const tables: readonly (readonly [path: string, flags: FlagLines])[] = [
    ['service create', SERVICE_CREATE],
    ['service update', SERVICE_UPDATE],
    ['run', RUN],
    ['create', CREATE],
  ];
  for (const [path, flags] of tables) {
    it(`lists exactly the flags of ${path}`, () => {
      assert.deepEqual([...descriptionsOf(page, path).keys()].sort(), [...flags.keys()].sort());
    });

    it(`states correctly whether ${path} supports each flag`, () => {
      const descriptions = descriptionsOf(page, path);
      for (const [flag, words] of flags) {
        const [, reason] = /^refused: (.+)$/.exec(descriptions.get(flag) ?? '') ?? [];
        const refusal = refusalOf(path, words);
        if (reason === undefined) assert.equal(refusal, '', flag);
        else assert.ok(refusal.includes(`${flag} is not supported: ${reason}`), `${flag}: ${refusal}`);
      }
    });
  }
});
