import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { parseFileReference } from '../../../lib/specification/file-reference.ts';
import type {
  CreateFileRequest,
  FileFollower,
  StoredFile,
  UpdateFileRequest,
} from '../../../proto/messages.ts';
import { makeFolder } from '../../harness/folder.ts';
import { type RunOptions, withDaemon } from '../daemon-double.ts';
import { THEN_MS } from '../sample-objects.ts';

const FILE: StoredFile = {
  id: 'f1',
  version: 4,
  createdAtMs: THEN_MS,
  updatedAtMs: THEN_MS,
  spec: { name: 'site', labels: { tier: 'gold' } },
};

const FOLLOWERS: readonly FileFollower[] = [
  { serviceName: 'api', action: 'restart' },
  { serviceName: 'web', action: 'signal', signal: 'HUP' },
];

async function run(words: readonly string[], options: RunOptions = {}) {
  const created: CreateFileRequest[] = [];
  const updated: UpdateFileRequest[] = [];
  const control = {
    createFile: async (request: CreateFileRequest) => {
      created.push(request);
      return FILE;
    },
    listFiles: async () => ({ files: [FILE, { ...FILE, id: 'g2', spec: { name: 'other', labels: {} } }] }),
    getFile: async ({ kind }: { readonly kind: string }) =>
      kind === 'config' ? { ...FILE, data: Buffer.from('a=1') } : FILE,
    removeFile: async () => ({}),
    updateFile: async (request: UpdateFileRequest) => {
      updated.push(request);
      const isNewContent = request.data !== undefined && `${Buffer.from(request.data)}` !== 'same';
      return { file: { ...FILE, number: 3 }, isNewContent, followers: isNewContent ? FOLLOWERS : [] };
    },
  };
  let outcome = { exitCode: -1, stdout: '', stderr: '' };
  await withDaemon({ control }, async (daemon) => {
    outcome = await daemon.run(words, options);
  });
  return { ...outcome, created, updated };
}

describe('skep secret and skep config', () => {
  it('read binary content from a file or standard input', async () => {
    const path = join(makeFolder(), 'key');
    const bytes = Buffer.from([0xff, 0xfe, 0, 13, 10]);
    await writeFile(path, bytes);
    const fromFile = await run(['secret', 'create', '--label', 'a=b', 'key', path]);
    assert.equal(fromFile.stdout, 'f1\n', fromFile.stderr);
    const piped = await run(['config', 'create', '--template-driver', 'golang', 'key', '-'], {
      input: bytes,
    });
    assert.deepEqual(
      [...fromFile.created, ...piped.created].map(({ data, ...rest }) => ({
        ...rest,
        data: Buffer.from(data),
      })),
      [
        { kind: 'secret', spec: { name: 'key', labels: { a: 'b' } }, data: bytes },
        { kind: 'config', spec: { name: 'key', labels: {}, templateDriver: 'golang' }, data: bytes },
      ],
    );
  });

  it('refuse missing and large files, and secret drivers', async () => {
    const missing = await run(['secret', 'create', 'key', '/nowhere/key']);
    assert.match(missing.stderr, /cannot read the file \/nowhere\/key/);
    const large = await run(['secret', 'create', 'key', '-'], { input: Buffer.alloc(512_001) });
    assert.match(large.stderr, /the content of the secret is larger than 512000 bytes/);
    const driver = await run(['secret', 'create', '--driver', 'vault', 'key', '-'], { input: 'x' });
    assert.match(driver.stderr, /Skep has no secret drivers; provide the content as a file or on/);
    assert.deepEqual(
      [missing, large, driver].flatMap(({ created }) => created),
      [],
    );
  });

  it('update the content, and print the effect on services', async () => {
    const { stdout, updated } = await run(['secret', 'update', 'site', '-'], { input: 'new' });
    assert.equal(
      stdout,
      'The secret site is now at version 3\n' +
        'api: its tasks are replaced according to its update policy\n' +
        'web: its running tasks get the content and the signal HUP\n',
    );
    assert.deepEqual(
      updated.map(({ data }) => `${Buffer.from(data ?? [])}`),
      ['new'],
    );
    const same = await run(['config', 'update', 'site', '-'], { input: 'same' });
    assert.equal(same.stdout, 'The config site already has this content and stays at version 3\n');
  });

  it('update labels without content, and refuse an empty update', async () => {
    const { updated } = await run(['secret', 'update', '--label-add', 'a=b', '--label-rm', 'c', 'site']);
    assert.deepEqual(
      updated.map(({ data, addLabels, removeLabels }) => [data, addLabels, removeLabels]),
      [[undefined, { a: 'b' }, ['c']]],
    );
    assert.match((await run(['secret', 'update', 'site'])).stderr, /nothing to update/);
  });

  it("list versions with Docker's columns, and filter by label and name", async () => {
    const { stdout } = await run(['secret', 'ls', '--filter', 'label=tier=gold']);
    assert.match(stdout, /^ID +NAME +DRIVER +CREATED +UPDATED +VERSION\nf1 +site .* ago +.* ago +1\n$/);
    assert.equal((await run(['config', 'ls', '-q', '--filter', 'name=oth'])).stdout, 'g2\n');
    assert.equal(
      (await run(['config', 'ls', '--format', '{{.Name}} {{.Labels}}'])).stdout.split('\n')[0],
      'site tier=gold',
    );
  });

  it('print the content of a config, but not of a secret', async () => {
    const [config] = JSON.parse((await run(['config', 'inspect', 'site'])).stdout);
    assert.deepEqual([config.ID, config.Spec.Name, config.Spec.Data], ['f1', 'site', 'YT0x']);
    const [secret] = JSON.parse((await run(['secret', 'inspect', 'site'])).stdout);
    assert.deepEqual(Object.keys(secret.Spec), ['Name', 'Labels']);
    assert.match((await run(['config', 'inspect', '--pretty', 'site'])).stdout, /Data:\na=1\n$/);
  });
});

describe('--secret and --config', () => {
  it('accept a fixed version, or the action after a change', () => {
    const plain = { name: 'site', target: 'site', uid: '0', gid: '0', mode: 0o444 };
    for (const [text, fields] of [
      ['source=site,version=2', { version: 2, fixed: true }],
      ['source=site,on-change=restart', {}],
      ['source=site,on-change=none', { onChange: 'none' }],
      ['source=site,on-change=signal=SIGHUP', { onChange: 'signal', signal: 'SIGHUP' }],
    ] as const) {
      assert.deepEqual(parseFileReference('config', text), { ...plain, ...fields });
    }
  });

  it("accept a name or fields, with Docker's defaults", () => {
    const plain = { name: 'site', target: 'site', uid: '0', gid: '0', mode: 0o444 };
    assert.deepEqual(parseFileReference('secret', 'site'), plain);
    assert.deepEqual(parseFileReference('config', 'source=site'), plain);
    assert.deepEqual(parseFileReference('secret', 'src=site,target=/etc/x,uid=5,gid=6,mode=0400'), {
      ...{ name: 'site', target: '/etc/x', uid: '5', gid: '6', mode: 0o400 },
    });
  });

  for (const [text, reason] of [
    ['', /the name is missing/],
    ['target=x', /"source" is missing/],
    ['source=a,mode=rw', /invalid config "source=a,mode=rw": the mode must be octal, such as/],
    ['source=a,owner=b', /invalid config "source=a,owner=b": unknown field "owner"/],
    ['source=a,target=', /"target" needs a value/],
    ['source=a,version=0', /invalid config "source=a,version=0": the version must be a positive integer/],
    ['source=a,on-change=signal', /on-change must be restart, none or signal=NAME, not "signal"/],
  ] as const) {
    it(`refuse ${JSON.stringify(text)}`, () =>
      assert.throws(() => parseFileReference('config', text), reason));
  }
});
