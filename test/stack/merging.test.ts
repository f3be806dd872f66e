// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of stack files look like those of templates.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { composed, composedWeb, findingsOf } from './reading.ts';

function web(body: string): string {
  return `services:\n  web:\n    image: x\n${body
    .split('\n')
    .map((line) => `    ${line}`)
    .join('\n')}\n`;
}

function mergedWeb(first: string, second: string): Readonly<Record<string, unknown>> {
  const { image: _, ...others } = composedWeb(
    { 'a.yml': web(first), 'b.yml': web(second) },
    { files: ['a.yml', 'b.yml'] },
  );
  return others;
}

describe('two files of one stack', () => {
  it('merge mappings, also if one is written as a list', () => {
    assert.deepEqual(mergedWeb('environment: {A: 1, B: 2}', 'environment: [A=3, C]').environment, {
      ...{ A: '3', B: '2', C: null },
    });
  });

  it('replace commands and health tests as a whole', () => {
    const merged = mergedWeb(
      'command: a b\nhealthcheck: {test: [CMD, a], retries: 2}',
      'command: [c]\nhealthcheck: {test: d}',
    );
    assert.deepEqual(merged, { command: ['c'], healthcheck: { test: ['CMD-SHELL', 'd'], retries: 2 } });
  });

  it('remove values of the first file with empty values', () => {
    const first = 'command: a\nentrypoint: b\nuser: "7"\nstop_grace_period: 5s\nshm_size: 1m\nhostname: x';
    const merged = mergedWeb(
      first,
      'command: []\nentrypoint: ""\nuser: ""\nstop_grace_period: ""\nshm_size: ""',
    );
    assert.deepEqual(merged, { command: [], entrypoint: [], hostname: 'x' });
    assert.deepEqual(mergedWeb('command: a', 'command:'), {});
  });

  it('replace ports and mounts with the same target', () => {
    const merged = mergedWeb(
      'ports: ["80:80", "443:443"]\nvolumes: ["/a:/t", "/b:/u"]',
      'ports: [{target: 80, published: 80, mode: host}]\nvolumes: ["/c:/t:ro"]',
    );
    assert.deepEqual(merged.ports, [
      { target: 80, published: 80, mode: 'host' },
      { mode: 'ingress', target: 443, published: 443, protocol: 'tcp' },
    ]);
    assert.deepEqual(merged.volumes, [
      { type: 'bind', source: '/c', target: '/t', read_only: true },
      { type: 'bind', source: '/b', target: '/u' },
    ]);
  });

  it('append the items of other lists', () => {
    const merged = mergedWeb('dns: 1.1.1.1\ncap_add: [A]', 'dns: [2.2.2.2]\ncap_add: [A, B]');
    assert.deepEqual(merged, { dns: ['1.1.1.1', '2.2.2.2'], cap_add: ['A', 'B'] });
  });

  it('remove values with !reset, and replace them with !override', () => {
    const merged = mergedWeb(
      'ports: ["80:80"]\nuser: "1"\nenvironment: {A: 1, B: 2}\nlabels: {a: b}',
      'ports: !override ["81:81"]\nuser: !reset null\nenvironment: {A: !reset null}\nlabels: !reset {}',
    );
    assert.deepEqual(merged, {
      ports: [{ mode: 'ingress', target: 81, published: 81, protocol: 'tcp' }],
      environment: { B: '2' },
    });
  });

  it('keep the options of a log driver only for the same driver', () => {
    const first = 'logging: {driver: json-file, options: {max-size: 1m}}';
    assert.deepEqual(mergedWeb(first, 'logging: {options: {max-file: 2}}').logging, {
      driver: 'json-file',
      options: { 'max-size': '1m', 'max-file': '2' },
    });
    assert.deepEqual(mergedWeb(first, 'logging: {driver: none}').logging, { driver: 'none' });
  });
});

describe('a service that extends another', () => {
  it('has the values of that service, and can override them', () => {
    const files = {
      'stack.yml':
        'services:\n  web:\n    extends: {file: base/c.yml, service: app}\n    environment: {B: 2}\n',
      'base/c.yml':
        'services:\n  app:\n    extends: root\n    volumes: [./data:/d]\n    environment: {A: 1, B: 1}\n  root: {image: x}\n',
    };
    assert.deepEqual(composedWeb(files), {
      image: 'x',
      environment: { A: '1', B: '2' },
      volumes: [{ type: 'bind', source: '/project/base/data', target: '/d' }],
    });
  });

  it('is refused if it extends itself or an undefined service', () => {
    const text = 'services:\n  a: {image: x, extends: b}\n  b: {extends: a}\n  c: {image: x, extends: dd}\n';
    const found = findingsOf(text);
    assert.ok(
      found.some((line) => line.includes('extends itself: a → b → a')),
      found.join('\n'),
    );
    assert.ok(
      found.some((line) => line.startsWith('stack.yml:4:26: services.c extends the undefined service "dd"')),
      found.join('\n'),
    );
  });
});

describe('an included file', () => {
  const INCLUDED = 'services:\n  db:\n    image: db:${TAG}\n    volumes: [./d:/d]\n';

  it('adds its services, with paths and variables of its folder', () => {
    const files = {
      'stack.yml': 'include: [db/c.yml]\nservices: {web: {image: x, depends_on: [db]}}\n',
      ...{ 'db/c.yml': INCLUDED, 'db/.env': 'TAG=7\n' },
    };
    const { services } = composed(files) as { services: Readonly<Record<string, unknown>> };
    assert.deepEqual(services.db, {
      image: 'db:7',
      volumes: [{ type: 'bind', source: '/project/db/d', target: '/d' }],
    });
  });

  it('cannot define a service that already exists', () => {
    const files = { 'stack.yml': 'include: [b.yml]\nservices: {db: {image: x}}\n', 'b.yml': INCLUDED };
    const found = findingsOf(files, { environment: { TAG: '1' } });
    assert.match(
      found.join('\n'),
      /stack\.yml:2:12: services.db conflicts with an included file .*b.yml, line 2/,
    );
  });

  it('is refused if it includes itself', () => {
    assert.match(
      findingsOf({ 'stack.yml': 'include: [stack.yml]\n' }).join('\n'),
      /includes are nested more than/,
    );
  });
});

describe('profiles', () => {
  const TEXT =
    'services:\n  web: {image: x, depends_on: [debug]}\n  debug: {image: x, profiles: [dev]}\n  all: {image: x, profiles: []}\n';
  const names = (profiles?: readonly string[]) => {
    const { services } = composed(TEXT, profiles === undefined ? {} : { profiles });
    return Object.keys(services as object);
  };

  it('select services', () => {
    assert.deepEqual(names(), ['web', 'all']);
    assert.deepEqual(names(['dev']), ['web', 'debug', 'all']);
    assert.deepEqual(names(['*']), ['web', 'debug', 'all']);
  });

  it('cause a warning if a service depends on a disabled one', () => {
    assert.match(
      findingsOf(TEXT)[0] ?? '',
      /stack.yml:2:32: services.web depends on "debug", but its profile/,
    );
  });
});
