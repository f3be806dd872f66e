import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { wholeProgram } from '../../../cli/program.ts';
import { commandsPage } from '../../../cli/reference/commands-page.ts';
import { processTerminal } from '../../../cli/terminal.ts';
import { SkepCommand } from '../../../cli/usage.ts';
import { projectRoot } from '../../../platform/project.ts';

describe('the page with all commands', () => {
  it('matches the command line (otherwise run npm run docs)', async () => {
    const page = readFileSync(join(projectRoot(), 'docs/reference/commands.md'), 'utf8');
    assert.equal(page, commandsPage(await wholeProgram(processTerminal())));
  });

  it('lists a command once with its aliases, and escapes table characters', () => {
    const program = new SkepCommand('skep');
    const addList = (parent: SkepCommand, name: string) =>
      parent.command(name).alias('list').description('List pots').option('--sort <a|b>', 'By a|b');
    const pot = program.command('pot').description('Manage pots');
    addList(pot, 'ls');
    addList(program, 'pots');
    const page = commandsPage(program);
    assert.match(page, /^### skep pots\n\n {4}skep pots \[options\]\n\nList pots\. Also: `skep list`/m);
    assert.equal(page.match(/^### /gm)?.length, 1);
    assert.ok(page.includes('| `--sort <a\\|b>` | By a\\|b |'));
  });
});
