// Reads a stack from what a user has typed, without any other file (docs/decisions/0065-pasted-files.md).

import { changeSecrets } from '../lib/containers/volume-secrets.ts';
import type { PastedFile } from '../lib/domain/objects.ts';
import { MAX_PASTED_BYTES, pastedBytes } from '../lib/services/deploys.ts';
import type { RefusedFile } from './compose/sources.ts';
import type { DesiredStack } from './desired/objects.ts';
import { readStack } from './read-stack.ts';
import { createFindings, type Finding, type Findings } from './text/findings.ts';
import { readYaml } from './text/node-reader.ts';
import { PASTED_FILE, PASTED_VARIABLES } from './text/position.ts';
import { entriesOf, textOf, type Value, valueAt } from './text/tree.ts';
import { readEnvironmentText } from './variables/environment-text.ts';

/** Without a default, which would be a value in the file. */
const ONLY_A_VARIABLE = /^(?:\$\w+|\$\{\w+(?::?\?[^}]*)?\})?\s*$/;

/** Looks at the text as it is stored, so also at what a later document overrides. */
function refuseSecrets(document: Value, findings: Findings): void {
  for (const [key, secret] of entriesOf(valueAt(document, 'secrets'))) {
    const content = valueAt(secret, 'content');
    if (content === undefined || ONLY_A_VARIABLE.test(textOf(content) ?? '')) continue;
    findings.error(
      content.place,
      `secrets.${key}: this file is stored, so it must not have the content of a secret`,
      'write "environment: NAME", and add NAME=VALUE to the variables',
    );
  }
  for (const [key, volume] of entriesOf(valueAt(document, 'volumes'))) {
    for (const [option, value] of entriesOf(valueAt(volume, 'driver_opts'))) {
      changeSecrets({ [option]: textOf(value) ?? '' }, (name, password) => {
        if (!ONLY_A_VARIABLE.test(password))
          findings.error(
            value.place,
            `volumes.${key}: this file is stored, so it must not have the value of ${name}`,
            `use a variable, or ${name}-secret with the name of a secret`,
          );
        return password;
      });
    }
  }
}

/** A bare name stands for a value of the last deploy, whose place a default must not take unnoticed. */
function namesOf(variables: string, findings: Findings): readonly string[] {
  const read = readEnvironmentText(PASTED_VARIABLES, variables, () => undefined, findings);
  const names = new Set(read.flatMap(({ name, value }) => (value === undefined ? [] : name)));
  for (const { name, place } of read) {
    if (!names.has(name))
      findings.error(place, `${name} has no value`, `write ${name}=VALUE, or remove the line`);
  }
  return [...names];
}

function readAlone(name: string, text: string, variables: string) {
  const encoder = new TextEncoder();
  const contents = new Map<string, Uint8Array | RefusedFile>([[`/${PASTED_FILE}`, encoder.encode(text)]]);
  const environmentFiles = variables.trim() === '' ? [] : [PASTED_VARIABLES];
  for (const file of environmentFiles) contents.set(`/${file}`, encoder.encode(variables));
  const request = { files: [PASTED_FILE], folder: '/', environment: {}, environmentFiles, isPasted: true };
  for (;;) {
    const answer = readStack(name, request, contents);
    if (answer.wanted.length === 0) return answer;
    for (const { path } of answer.wanted)
      contents.set(path, {
        message: `the dashboard reads no other file, such as ${path.split('/').at(-1)}`,
        help: 'write its content into this file; for a secret, use "environment: NAME" and a variable',
      });
  }
}

export interface PastedStack {
  readonly findings: readonly Finding[];
  /** Absent after an error. */
  readonly result?: { readonly stack: DesiredStack; readonly file: PastedFile };
}

/** `variables` has the format of `.env`. */
export function readPastedStack(name: string, pasted: string, pastedVariables: string): PastedStack {
  const findings = createFindings();
  const [text = '', variables = ''] = [pasted, pastedVariables].map((one) =>
    one.replace(/^\ufeff/, '').replace(/\r\n?/g, '\n'),
  );
  const tooLarge = (file: string): PastedStack => {
    findings.error(
      { file, line: 1, column: 1 },
      `the text is larger than ${MAX_PASTED_BYTES / 1_024} KiB`,
      'use skep stack deploy',
    );
    return { findings: findings.list() };
  };
  if (variables.length > MAX_PASTED_BYTES) return tooLarge(PASTED_VARIABLES);
  const file = { text, variableNames: namesOf(variables, findings) };
  if (pastedBytes(file) > MAX_PASTED_BYTES) return tooLarge(PASTED_FILE);
  for (const document of readYaml(PASTED_FILE, text, findings) ?? []) refuseSecrets(document, findings);
  const { result: stack, findings: found } = readAlone(name, text, variables);
  for (const { severity, place, message, help } of found)
    findings[severity === 'error' ? 'error' : 'warn'](place, message, help);
  for (const { service, place } of stack?.builds ?? [])
    findings.error(
      place,
      `services.${service}: the dashboard builds no images`,
      'name an image instead of "build", connect a repository, or use skep stack deploy',
    );
  return {
    findings: findings.list(),
    ...(stack && findings.errorCount() === 0 && { result: { stack, file } }),
  };
}
