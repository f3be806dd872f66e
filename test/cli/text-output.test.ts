import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { startTextOutput } from '../../cli/terminal.ts';
import { projectRoot } from '../../platform/project.ts';

const SKEP = join(projectRoot(), 'bin/skep');

describe('text output', () => {
  it('keeps its order when it changes from a file descriptor to a stream', () => {
    const folder = mkdtempSync(join(tmpdir(), 'skep-text-'));
    const path = join(folder, 'said');
    const file = openSync(path, 'a');
    try {
      const streamed: string[] = [];
      const stream = { write: (bytes: Buffer) => streamed.push(bytes.toString()) };
      const output = startTextOutput(file, () => stream as unknown as NodeJS.WriteStream);
      output.write('first\n');
      output.write('sécond\n');
      assert.equal(readFileSync(path, 'utf8'), 'first\nsécond\n');
      assert.equal(output.stream, stream);
      output.write('third\n');
      assert.deepEqual(streamed, ['third\n']);
    } finally {
      closeSync(file);
      rmSync(folder, { recursive: true });
    }
  });

  it('uses the stream if a synchronous write fails', () => {
    const folder = mkdtempSync(join(tmpdir(), 'skep-text-'));
    const unwritable = openSync(join(folder, 'empty'), 'w+');
    closeSync(unwritable);
    const streamed: string[] = [];
    const stream = { write: (bytes: Buffer) => streamed.push(bytes.toString()) };
    startTextOutput(unwritable, () => stream as unknown as NodeJS.WriteStream).write('kept');
    assert.deepEqual(streamed, ['kept']);
    rmSync(folder, { recursive: true });
  });

  it('ends the command without an error if the reader closes the pipe', async () => {
    const command = spawn(SKEP, ['--help'], { stdio: ['ignore', 'pipe', 'pipe'] });
    let errors = '';
    command.stderr.on('data', (bytes: Buffer) => {
      errors += bytes.toString();
    });
    command.stdout.destroy();
    const [code] = await once(command, 'close');
    assert.deepEqual({ code, errors }, { code: 0, errors: '' });
  });
});
