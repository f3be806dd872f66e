import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { parseSince, parseTail } from '../../../cli/commands/options.ts';
import { parseScale } from '../../../cli/commands/service/update.ts';
import { parseLabels, refuseValue } from '../../../cli/flag-values.ts';
import { normalizeFlags, SkepCommand, UsageError } from '../../../cli/usage.ts';
import { normalizeCapability } from '../../../lib/specification/container-fields.ts';
import { readEnvironment } from '../../../lib/specification/environment.ts';
import { readCommand } from '../../../lib/specification/field.ts';
import { parseNetwork } from '../../../lib/specification/service-fields.ts';

describe('parsers of flags', () => {
  const splitWords = (text: string) => readCommand(text, refuseValue('args', text));

  it('split a command like a shell', () => {
    assert.deepEqual(splitWords(`sh -c "echo 'a b'" 'c d'e \\  "" \\"`), [
      'sh',
      '-c',
      "echo 'a b'",
      'c de',
      ' ',
      '',
      '"',
    ]);
    assert.throws(() => splitWords('echo "open'), UsageError);
  });

  it('restore all quoted words', async () => {
    const quoted = (word: string) => `'${word.replaceAll("'", "'\\''")}'`;
    await fc.assert(
      fc.property(fc.array(fc.string()), (words) => {
        assert.deepEqual(splitWords(words.map(quoted).join(' ')), words);
      }),
    );
  });

  it('read labels with and without a value', () => {
    assert.deepEqual(parseLabels('label', ['a=b=c', 'd']), { a: 'b=c', d: '' });
    assert.throws(() => parseLabels('label', ['=x']), UsageError);
  });

  it('complete the names of capabilities', () => {
    assert.deepEqual(['net_admin', 'CAP_CHOWN', 'all'].map(normalizeCapability), [
      'CAP_NET_ADMIN',
      'CAP_CHOWN',
      'ALL',
    ]);
  });

  it('combine environment files, flags and the variables of the caller', () => {
    const inputs = {
      environment: { HOME: '/root' },
      files: { env: '# comment\n\nA=1\nB=2\r\n  C=3\nHOME\nMISSING\n' },
    };
    assert.deepEqual(readEnvironment(['env'], ['B=9', 'D='], inputs), [
      'A=1',
      'B=9',
      'C=3',
      'HOME=/root',
      'D=',
    ]);
    assert.throws(() => readEnvironment([], ['=x'], inputs), UsageError);
    const broken = { environment: {}, files: { env: 'A=1\nB C=2\n' } };
    assert.throws(() => readEnvironment(['env'], [], broken), /line 2 of env/);
  });

  it('read networks with aliases and addresses', () => {
    assert.deepEqual(parseNetwork('back'), { target: 'back', aliases: [] });
    assert.deepEqual(parseNetwork('name=back,alias=a,alias=b'), { target: 'back', aliases: ['a', 'b'] });
    assert.deepEqual(parseNetwork('name=back,ip=10.1.0.9,ip6=fd00::9,vip=10.1.0.5,vip6=fd00::5'), {
      ...{ target: 'back', aliases: [], address: '10.1.0.9', address6: 'fd00::9' },
      ...{ vip: '10.1.0.5', vip6: 'fd00::5' },
    });
    assert.throws(() => parseNetwork('name=back,ip='), UsageError);
    assert.throws(() => parseNetwork('name=back,vip=10.1.0.5,vip=10.1.0.6'), UsageError);
    assert.throws(() => parseNetwork('alias=a'), UsageError);
    assert.throws(() => parseNetwork('name=a,driver-opt=x'), UsageError);
  });

  it('read scales, numbers of lines and times', () => {
    assert.deepEqual(parseScale('web=5'), { reference: 'web', replicas: 5 });
    for (const text of ['web', 'web=', 'web=-1', '=3', 'web=many']) {
      assert.throws(() => parseScale(text), UsageError);
    }
    assert.deepEqual(['all', '0', '20', '-1', '-5'].map(parseTail), [-1, 0, 20, -1, -1]);
    assert.throws(() => parseTail('some'), UsageError);
    const nowMs = Date.UTC(2026, 7, 1);
    assert.equal(parseSince('10m', nowMs), nowMs - 600_000);
    assert.equal(parseSince('2026-08-01T00:00:00Z', 0), nowMs);
    assert.equal(parseSince('1785542400', 0), nowMs);
    assert.throws(() => parseSince('yesterday', nowMs), UsageError);
    assert.throws(() => parseSince('tomorrow', nowMs, '--until'), /for --until/);
  });

  it('accept --flag=false for boolean flags, but not after operands', () => {
    const options = [
      { long: '--detach', short: '-d', required: false, optional: false },
      { long: '--name', required: true, optional: false },
    ];
    const normalize = (words: string, stops: boolean) =>
      normalizeFlags(options, words.split(' '), stops).join(' ');
    assert.equal(
      normalize('--detach=false --name --detach=true image', true),
      '--no-detach --name --detach=true image',
    );
    assert.equal(normalize('--detach=true image --detach=false', true), '--detach image --detach=false');
    assert.equal(normalize('web -d=false', false), 'web --no-detach');
    assert.equal(normalize('--name=true -- --detach=false', false), '--name=true -- --detach=false');
  });

  it('accept an equals sign between a short flag and its value', () => {
    const options = [{ long: '--env', short: '-e', required: true, optional: false }];
    assert.deepEqual(normalizeFlags(options, '-e=B=2 -eC=3 -e -e=4 image -e=5'.split(' '), true), [
      ...['--env=B=2', '-eC=3', '-e', '-e=4'],
      ...['image', '-e=5'],
    ]);
    const command = new SkepCommand()
      .option('-i, --interactive')
      .option('-t, --tty')
      .option('-e, --env <pair>');
    command.parseOptions(['-te=A=1', '-it=false']);
    assert.deepEqual(command.opts(), { env: 'A=1', interactive: true, tty: false });
  });

  it('accept the same boolean values as Go', () => {
    const options = [{ long: '--detach', required: false, optional: false }];
    const normalize = (word: string) => normalizeFlags(options, [word], false);
    for (const word of ['1', 't', 'T', 'true', 'TRUE', 'True'])
      assert.deepEqual(normalize(`--detach=${word}`), ['--detach']);
    for (const word of ['0', 'f', 'F', 'false', 'FALSE', 'False'])
      assert.deepEqual(normalize(`--detach=${word}`), ['--no-detach']);
    for (const word of ['', 'yes', 'tRUE', '2'])
      assert.throws(() => normalize(`--detach=${word}`), /invalid value ".*" for --detach: expected true or/);
  });
});
