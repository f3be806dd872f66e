import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Command } from 'commander';
import { wholeProgram } from '../../cli/program.ts';
import { describeCommands } from '../../cli/reference/commands-page.ts';
import { processTerminal } from '../../cli/terminal.ts';
import { completionTable, FLAG_WORDS } from '../../packaging/description/completion-table.ts';
import { commandPages } from '../../packaging/description/man-page.ts';

function program(): Command {
  const skep = new Command('skep');
  const secret = skep.command('secret').description('Secrets');
  secret
    .command('rm')
    .alias('remove')
    .description('Remove secrets')
    .argument('<secret...>', '.hidden ones too')
    .option('-f, --force', 'even when used\nby a service')
    .option('--match <C:\\path>', 'by name');
  return skep;
}

describe('man pages', () => {
  const pages = commandPages(describeCommands(program()), '1.2.3');
  const [first] = pages;

  it('exist for each command, with a link for each alias', () => {
    assert.deepEqual(
      pages.map(({ name }) => name),
      ['skep-secret-rm.1', 'skep-secret-remove.1'],
    );
    assert.equal(pages[1]?.text, '.so man1/skep-secret-rm.1\n');
  });

  it('escape characters with a special meaning in troff', () => {
    assert.match(first?.text ?? '', /^\\fB\\-\\-match <C:\\epath>\\fR$/m);
    assert.match(first?.text ?? '', /^\\&\.hidden ones too$/m);
    assert.match(first?.text ?? '', /^even when used by a service$/m);
  });
});

describe('completions of flag values', () => {
  it('are mentioned in the help of each flag', async () => {
    const skep = await wholeProgram(processTerminal());
    const below = (command: Command): readonly Command[] => [command, ...command.commands.flatMap(below)];
    for (const [path, flags] of Object.entries(FLAG_WORDS)) {
      const owner = path
        .split(' ')
        .reduce<Command | undefined>((at, name) => at?.commands.find((one) => one.name() === name), skep);
      assert.ok(owner !== undefined, path);
      const options = below(owner).flatMap((command) => command.options);
      for (const [flag, words] of Object.entries(flags)) {
        const found = options.filter(({ long }) => long === flag);
        assert.ok(found.length > 0, `${path} ${flag}`);
        for (const { description } of found)
          for (const word of words.split('|'))
            assert.ok(description.includes(word), `${path} ${flag} ${word}`);
      }
    }
  });
});

describe('the completion table', () => {
  it('has a row for each command, flag and argument, also for aliases', () => {
    const remove = (name: string) => [
      `secret\tcommand\t${name}\t\tRemove secrets`,
      `secret ${name}\tflag\t--force\t\teven when used by a service`,
      `secret ${name}\tflag\t-f\t\teven when used by a service`,
      `secret ${name}\tflag\t--match\tC:\\path\tby name`,
      `secret ${name}\targument\t...\tsecret\t`,
    ];
    const rows = ['\tcommand\tsecret\t\tSecrets', ...remove('rm'), ...remove('remove'), ''];
    assert.equal(completionTable(program()), rows.join('\n'));
  });
});
