import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';

import { wholeProgram } from '../../cli/program.ts';
import { processTerminal } from '../../cli/terminal.ts';
import { USAGE_EXIT_CODE } from '../../cli/usage.ts';
import { projectRoot } from '../../platform/project.ts';
import { runSkep } from './daemon-double.ts';
import { type CommandSurface, commandSurfaces } from './released/command-surface.ts';

/** Commands that have an effect or fail before they send a request. The test does not run them. */
const NOT_RUN = /^skep (?:playground|cluster|machine|migrate|build|login|stack (?:deploy|diff)) /;

/**
 * Returns the Skep command lines of a page without pipes and redirections. Excludes lines with
 * placeholders.
 */
function linesOf(page: string, pattern: RegExp): readonly string[] {
  const found = [...page.matchAll(pattern)].map((match) => match[1] ?? '');
  return [...new Set(found)]
    .filter((line) => !/…|\[|<[a-z]/.test(line))
    .map((line) => line.replace(/\s+[|<>#](?:\s.*)?$/, ''));
}

/** Values for the variables that readers set. */
const VARIABLES: Readonly<Record<string, string>> = {
  $A: '192.0.2.1',
  $B: '192.0.2.2',
  $DOMAIN: 'shop.example.com',
  $EMAIL: 'admin@example.com',
  $REGISTRY: 'registry.example.com',
};

/** Splits a line like a shell, with simple quotes and variables. */
function wordsOf(line: string): readonly string[] {
  const words =
    line.replaceAll(/\$\w+/g, (name) => VARIABLES[name] ?? name).match(/(?:'[^']*'|"[^"]*"|[^\s'"])+/g) ?? [];
  return words.map((word) => word.replaceAll(/'([^']*)'|"([^"]*)"/g, '$1$2'));
}

/** Returns the unknown commands and flags of a line. */
function unknownWords(line: string, surfaces: ReadonlyMap<string, CommandSurface>): readonly string[] {
  const words = wordsOf(line.split(' -- ')[0] ?? '');
  let path = 'skep';
  let depth = 1;
  while (surfaces.has(`${path} ${words[depth]}`)) path += ` ${words[depth++]}`;
  if (path === 'skep' && words[1]?.startsWith('-') !== true) return words.slice(1, 2);
  const known = surfaces.get(path)?.flags.replaceAll(/=\??/g, '').split(' ') ?? [];
  const flags = words.slice(depth).flatMap((word) => /^--[a-z][a-z0-9-]*/.exec(word)?.[0] ?? []);
  return flags.filter((flag) => !known.includes(flag));
}

describe('the manual', () => {
  let surfaces: ReadonlyMap<string, CommandSurface>;
  before(async () => {
    surfaces = commandSurfaces(await wholeProgram(processTerminal()));
  });
  const folder = join(projectRoot(), 'docs');
  // The page about commands is generated from the command line.
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter(
    (name) => name.endsWith('.md') && name !== 'reference/commands.md' && !name.startsWith('decisions/'),
  );

  for (const name of names) {
    it(`contains only existing commands and flags: ${name}`, async () => {
      const page = readFileSync(join(folder, name), 'utf8');
      const examples = linesOf(page, /^ {4,}(skep .*)$/gm);
      for (const line of [...examples, ...linesOf(page, /`(skep [^`]+)`/g)]) {
        assert.deepEqual(unknownWords(line, surfaces), [], line);
      }
      for (const line of examples.filter((example) => !NOT_RUN.test(example))) {
        const argv = ['-H', 'unix:///nowhere.sock', ...wordsOf(line).slice(1)];
        const { exitCode, stderr } = await runSkep(argv);
        // Plans use this exit code for all errors.
        const isUnderstood =
          exitCode !== USAGE_EXIT_CODE || /Cannot connect|no Compose file|ENOENT: no such file/.test(stderr);
        assert.ok(isUnderstood, `${line}\n${stderr}`);
      }
    });
  }

  it('has no invented addresses in commands, nor has the README', () => {
    for (const name of [...names, '../README.md']) {
      const page = readFileSync(join(folder, name), 'utf8');
      assert.doesNotMatch(
        page,
        /^ *(?:(?:bin\/)?skep|curl|git|gpg|npm|ssh) .*example\.(?:com|org|net)/m,
        name,
      );
    }
  });

  it('is checked by a function that finds misspelled commands and flags', () => {
    assert.deepEqual(unknownWords('skep servce ls', surfaces), ['servce']);
    assert.deepEqual(unknownWords('skep service ls --qiet --filter a=b', surfaces), ['--qiet']);
  });
});
