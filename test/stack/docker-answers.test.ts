import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parse } from 'yaml';
import { serviceSpecJson } from '../../docker-api/service-spec.ts';
import { dataDifferences } from '../../lib/same-data.ts';
import { formatStack } from '../../stack/compose/compose-stack.ts';
import type { DesiredFile, DesiredStack } from '../../stack/desired/objects.ts';
import { readComposed, readStack } from '../../stack/read-stack.ts';
import { type Finding, formatFinding } from '../../stack/text/findings.ts';
import { answerWith, type DockerCase, dockerCases } from './docker-cases.ts';
import { completeService, withoutContent } from './docker-defaults.ts';
import { DEPLOYED, type Difference, PRINTED } from './docker-differences.ts';

/** Replaces our paths with those of Docker's output, and `$$` with `$`. */
function withPaths(data: unknown, prefixes: DockerCase['prefixes']): unknown {
  if (typeof data === 'string') {
    return prefixes.reduce((text, [from, to]) => text.replaceAll(from, to), data).replaceAll('$$', '$');
  }
  if (Array.isArray(data)) return data.map((item) => withPaths(item, prefixes));
  if (typeof data !== 'object' || data === null) return data;
  return Object.fromEntries(Object.entries(data).map(([key, value]) => [key, withPaths(value, prefixes)]));
}

/** Reports differences that are missing in the table, and rows of the table that are unused. */
function createDifferenceCheck(table: readonly Difference[]) {
  const used = new Set<Difference>();
  return {
    check(name: string, what: string, detail: string): readonly string[] {
      const row = table.find(
        (known) => (known.name === '*' || known.name === name) && what.endsWith(known.what),
      );
      if (row !== undefined) used.add(row);
      return row === undefined ? [`${what}: ${detail}`] : [];
    },
    unused: (): readonly string[] =>
      table.filter((row) => !used.has(row)).map(({ name, what }) => `${name}: ${what}`),
  };
}

type DifferenceCheck = ReturnType<typeof createDifferenceCheck>['check'];

function errorsOf(findings: readonly Finding[]): string {
  return findings
    .flatMap((finding) => (finding.severity === 'error' ? [formatFinding(finding)] : []))
    .join('\n');
}

function compare(name: string, docker: unknown, ours: unknown, check: DifferenceCheck): readonly string[] {
  return dataDifferences(docker, ours).flatMap(({ path, before, after }) =>
    check(name, path, `Docker has ${JSON.stringify(before)}, Skep ${JSON.stringify(after)}`),
  );
}

function comparePrinted(known: DockerCase, check: DifferenceCheck): readonly string[] {
  const { name, request, read, printed, prefixes } = known;
  const { result, findings } = answerWith((contents) => readComposed(request, contents), read);
  if (printed === undefined) {
    // Skep may refuse the file later than Docker, when it checks the services.
    const checked = answerWith((contents) => readStack('s', request, contents), read);
    return checked.result === undefined ? [] : check(name, 'accepted', 'Docker refuses');
  }
  if (result === undefined) return check(name, 'refused', errorsOf(findings));
  const { version: _, ...docker } = parse(printed.replaceAll('$$', '$'));
  return compare(name, docker, withPaths(parse(formatStack(result)), prefixes), check);
}

function fileJson({ name, labels, content }: DesiredFile): unknown {
  return { Name: name, Labels: labels, Data: Buffer.from(content ?? '').toString('base64') };
}

function bodiesOf(stack: DesiredStack): ReadonlyMap<string, unknown> {
  const bodies = new Map<string, unknown>();
  for (const service of stack.services) {
    const { secrets, configs, spec } = service;
    const references = { secrets, configs };
    bodies.set(`/services/create ${spec.name}`, completeService(serviceSpecJson(spec), references));
  }
  for (const { spec } of stack.networks) {
    const { name, driver, labels, attachable, internal } = spec;
    bodies.set(`/networks/create ${name}`, {
      ...{ Name: name, Driver: driver, Labels: labels, Attachable: attachable, Internal: internal },
    });
  }
  const files = { secrets: stack.secrets, configs: stack.configs };
  for (const [section, list] of Object.entries(files)) {
    for (const file of list)
      if (file.content !== undefined) bodies.set(`/${section}/create ${file.name}`, fileJson(file));
  }
  return bodies;
}

function compareDeployed(known: DockerCase, check: DifferenceCheck): readonly string[] {
  const { name, request, read, requests, prefixes } = known;
  const { result, findings } = answerWith((contents) => readStack('s', request, contents), read);
  if (requests === undefined) return result === undefined ? [] : check(name, 'accepted', 'Docker refuses');
  if (result === undefined) return check(name, 'refused', errorsOf(findings));
  const ours = new Map(bodiesOf(result));
  const faults = requests
    .filter(({ path }) => path.endsWith('/create'))
    .flatMap(({ path, body }) => {
      const key = `${path} ${body.Name}`;
      const own = ours.get(key);
      if (own === undefined) return check(name, `${key} is missing`, 'Docker creates it');
      ours.delete(key);
      const docker = path === '/services/create' ? completeService(body) : withoutContent(body);
      return compare(name, docker, withPaths(own, prefixes), check).map((fault) => `${key} ${fault}`);
    });
  return [...faults, ...[...ours.keys()].map((key) => `${key}: Docker does not create it`)];
}

describe('a stack file that Docker has also read', () => {
  const files = dockerCases('files');
  const probes = dockerCases('probes');
  if (files === undefined || probes === undefined) {
    it('has the same result', { skip: 'the folder shared/stacks does not exist next to this repository' });
    return;
  }
  const printed = createDifferenceCheck(PRINTED);
  const deployed = createDifferenceCheck(DEPLOYED);
  for (const known of files) {
    it(`is printed and deployed as by Docker: ${known.name}`, () => {
      assert.deepEqual(
        [...comparePrinted(known, printed.check), ...compareDeployed(known, deployed.check)],
        [],
      );
    });
  }
  for (const known of probes) {
    it(`is printed as by Docker: ${known.name}`, () =>
      assert.deepEqual(comparePrinted(known, printed.check), []));
  }
  it('has all differences that the tables list', () => {
    assert.deepEqual([...printed.unused(), ...deployed.unused()], []);
  });
});
