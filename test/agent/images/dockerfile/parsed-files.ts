import assert from 'node:assert/strict';
import { parseDockerfile } from '../../../../agent/images/dockerfile/parse.ts';
import type { Instruction, InstructionBody } from '../../../../agent/images/dockerfile/syntax.ts';
import { SkepError } from '../../../../lib/errors.ts';

/** Parses instructions after `FROM scratch`. */
export function instructions(text: string): readonly Instruction[] {
  return parseDockerfile(`FROM scratch\n${text}`, 'Dockerfile').stages[0]?.instructions ?? [];
}

/** Parses the first instruction. */
export function bodyOf(text: string): InstructionBody {
  const [instruction] = instructions(text);
  assert.ok(instruction, 'expected an instruction');
  return instruction.body;
}

/** Parses a COPY or ADD instruction. */
export function copyOf(text: string): Extract<InstructionBody, { kind: 'copy' }> {
  const body = bodyOf(text);
  assert.ok(body.kind === 'copy');
  return body;
}

/** Parses a RUN instruction. */
export function runOf(text: string): Extract<InstructionBody, { kind: 'run' }> {
  const body = bodyOf(text);
  assert.ok(body.kind === 'run');
  return body;
}

/** Returns the shell command of a RUN instruction. */
export function lineOf(text: string): string {
  const { command } = runOf(text);
  assert.ok(command.kind === 'shell');
  return command.line;
}

/** Returns the error of an invalid Dockerfile. */
export function refusal(text: string): SkepError {
  try {
    parseDockerfile(text, 'Dockerfile');
  } catch (error) {
    assert.ok(error instanceof SkepError);
    return error;
  }
  return assert.fail('the Dockerfile was accepted');
}
