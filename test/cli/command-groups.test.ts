import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createContext } from '../../cli/context.ts';
import { addCommands, COMMAND_GROUPS, wholeProgram } from '../../cli/program.ts';
import { processTerminal } from '../../cli/terminal.ts';
import { SkepCommand } from '../../cli/usage.ts';
import { runSkep } from './daemon-double.ts';

describe('command groups', () => {
  it('list exactly the commands that they define', async () => {
    const context = createContext(
      processTerminal(),
      () => 'unix:///nowhere.sock',
      () => undefined,
    );
    for (const { names, load } of COMMAND_GROUPS) {
      const program = new SkepCommand('skep').enablePositionalOptions();
      await (await load())(program, context, []);
      const added = program.commands.flatMap((command) => [command.name(), ...command.aliases()]);
      assert.deepEqual([...names].sort(), added.sort());
    }
    const all = COMMAND_GROUPS.flatMap(({ names }) => names);
    assert.equal(new Set(all).size, all.length);
  });

  it('are loaded alone when one of their commands is used', async () => {
    const whole = await wholeProgram(processTerminal());
    const context = createContext(
      processTerminal(),
      () => 'unix:///nowhere.sock',
      () => undefined,
    );
    for (const group of ['container', 'service', 'stack', 'network', 'image', 'builder']) {
      const all = whole.commands.find((command) => command.name() === group)?.commands ?? [];
      assert.ok(all.length > 1, group);
      for (const name of all.flatMap((command) => [command.name(), ...command.aliases()])) {
        const program = new SkepCommand('skep').enablePositionalOptions();
        await addCommands(program, context, ['--host', 'unix:///nowhere.sock', group, name, '--help']);
        assert.deepEqual(
          program.commands.map((command) => command.name()),
          [group],
        );
        const added = program.commands[0]?.commands ?? [];
        assert.ok(added.length < all.length, `${group} ${name} comes with all others`);
        assert.ok(
          added.some((command) => command.name() === name || command.aliases().includes(name)),
          `${group} ${name} is missing`,
        );
      }
    }
  });

  it('appear completely in the help', async () => {
    const { stdout } = await runSkep(['--help']);
    for (const { names } of COMMAND_GROUPS) {
      for (const name of names) assert.match(stdout, new RegExp(`^ {2}(?:[a-z]+\\|)?${name}[ |]`, 'm'));
    }
  });

  it('are found after global flags', async () => {
    for (const flags of [['-H', 'unix:///nowhere.sock'], ['--host=unix:///nowhere.sock']]) {
      const { stderr } = await runSkep([...flags, 'images']);
      assert.match(stderr, /Cannot connect to the Skep daemon/);
    }
  });
});

describe('skep without a command', () => {
  it('prints its help, with the common commands first', async () => {
    for (const argv of [[], ['--help'], ['-H', 'unix:///nowhere.sock']]) {
      const { exitCode, stdout, stderr } = await runSkep(argv);
      assert.deepEqual([exitCode, stderr], [0, '']);
      const titles = stdout.match(/^.*Commands:$/gm);
      assert.deepEqual(titles, [
        'Common Commands:',
        'Swarm Commands:',
        'Access Commands:',
        'Management Commands:',
        'Commands:',
      ]);
      assert.match(stdout, /^Common Commands:\n {2}service {2,}Manage services$/m);
    }
  });
});
