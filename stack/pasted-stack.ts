// Reads a stack from what a user has typed, without any other file (docs/decisions/0065-pasted-files.md).

import type { PastedFile } from '../lib/domain/objects.ts';
import { MAX_PASTED_BYTES, pastedBytes } from '../lib/services/deploys.ts';
import type { RefusedFile } from './compose/sources.ts';
import type { DesiredStack } from './desired/objects.ts';
import { refuseWrittenSecrets, secretVariablePlaces } from './pasted-secrets.ts';
import { readStack } from './read-stack.ts';
import { createFindings, type Finding, type Findings } from './text/findings.ts';
import { readYaml } from './text/node-reader.ts';
import { PASTED_FILE, PASTED_VARIABLES, type Position } from './text/position.ts';
import { readEnvironmentText } from './variables/environment-text.ts';

/** A bare name stands for a value of the last deploy, whose place a default must not take unnoticed. */
function valuesOf(variables: string, findings: Findings): ReadonlyMap<string, string> {
  const read = readEnvironmentText(PASTED_VARIABLES, variables, () => undefined, findings, 'error');
  const values = new Map(read.flatMap(({ name, value }) => (value === undefined ? [] : [[name, value]])));
  for (const { name, place } of read) {
    if (!values.has(name))
      findings.error(place, `${name} has no value`, `write ${name}=VALUE, or remove the line`);
  }
  return values;
}

const encoder = new TextEncoder();

/** What a file gives to a service is in its specification, which viewers read. */
function variablesAsFile(variables: string, secret: Position | undefined): Uint8Array | RefusedFile {
  if (secret !== undefined)
    return {
      message: `${PASTED_VARIABLES} has all variables, so it would reveal the secret of line ${secret.line}`,
      help: 'name those that the service needs: "environment: [NAME, OTHER]"',
    };
  if (variables.trim() !== '') return encoder.encode(variables);
  return { message: `${PASTED_VARIABLES} is empty`, help: 'paste its content into the variables' };
}

function readAlone(
  name: string,
  text: string,
  values: ReadonlyMap<string, string>,
  variables: Uint8Array | RefusedFile,
) {
  const contents = new Map([[`/${PASTED_VARIABLES}`, variables]]).set(
    `/${PASTED_FILE}`,
    encoder.encode(text),
  );
  const environment = Object.fromEntries(values);
  const request = { files: [PASTED_FILE], folder: '/', environment, environmentFiles: [], isPasted: true };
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
  const values = valuesOf(variables, findings);
  const file = { text, variableNames: [...values.keys()] };
  if (pastedBytes(file) > MAX_PASTED_BYTES) return tooLarge(PASTED_FILE);
  const documents = readYaml(PASTED_FILE, text, findings) ?? [];
  for (const document of documents) refuseWrittenSecrets(document, findings);
  const [secret] = documents.flatMap((document) => secretVariablePlaces(document, (key) => values.get(key)));
  const { result: stack, findings: found } = readAlone(
    name,
    text,
    values,
    variablesAsFile(variables, secret),
  );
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
