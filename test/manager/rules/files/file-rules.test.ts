import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { FileKind, FileReference, Repository } from '../../../../lib/domain/objects.ts';
import { MAX_CONFIG_BYTES, MAX_SECRET_BYTES } from '../../../../lib/services/file-versions.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { fileOfTask } from '../../../../manager/dispatcher/core/task-file.ts';
import { decideFiles } from '../../../../manager/orchestrator/rollout/file-versions.ts';
import { deployFileRule, removeFileRule } from '../../../../manager/rules/files/file-rules.ts';
import { removeStackRule } from '../../../../manager/rules/stacks/stack-rules.ts';
import type { CreateFileRequest } from '../../../../proto/messages.ts';
import { assertRefused, CLUSTER, openApi, PRESENT_CLUSTER } from '../../api/api-store.ts';
import { counter, NOW_MS, serviceSpec, task, taskSpec } from '../../api/cluster-samples.ts';

const VALUE = Buffer.from('swordfish');
const KINDS: readonly FileKind[] = ['secret', 'config'];

function request(kind: FileKind, name = 'pass', changes: Partial<CreateFileRequest> = {}): CreateFileRequest {
  return { kind, spec: { name, labels: { tier: 'gold' } }, data: VALUE, ...changes };
}

function reference(name: string, changes: Partial<FileReference> = {}): FileReference {
  return { name, target: name, uid: '0', gid: '0', mode: 0o444, ...changes };
}

function specWith(secrets: readonly FileReference[], configs: readonly FileReference[] = []) {
  const container = {
    ...taskSpec().container,
    ...(secrets.length === 0 ? {} : { secrets: { items: secrets } }),
    ...(configs.length === 0 ? {} : { configs: { items: configs } }),
  };
  return serviceSpec({ task: taskSpec({ container }) });
}

describe('secrets and configs', () => {
  it('are stored with their content, which only getFile for a config returns', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    for (const kind of KINDS) {
      const made = await api.createFile(request(kind));
      assert.equal(made.data, undefined);
      assert.deepEqual((await api.listFiles({ kind })).files, [made]);
      const { versions, ...shown } = await api.getFile({ kind, reference: 'pass' });
      assert.deepEqual(versions, [{ number: 1, createdAtMs: made.createdAtMs, users: [] }]);
      assert.deepEqual(shown, kind === 'secret' ? made : { ...made, data: VALUE });
    }
    assert.deepEqual(
      [store.view().secrets, store.view().configs].map((table) =>
        [...table.values()].map(({ data }) => data),
      ),
      [[VALUE], [VALUE]],
    );
  });

  it('of the maximum size fit a log entry', async () => {
    const { api } = await openApi(...PRESENT_CLUSTER);
    const labels = { note: 'x'.repeat(10_000) };
    await api.createFile({
      kind: 'config',
      spec: { name: 'c'.repeat(64), labels },
      data: Buffer.alloc(MAX_CONFIG_BYTES, 7),
    });
    await api.createFile(request('secret', 'large', { data: Buffer.alloc(MAX_SECRET_BYTES, 7) }));
  });

  const refused: readonly (readonly [string, CreateFileRequest, RegExp])[] = [
    ['no content', request('secret', 'a', { data: Buffer.alloc(0) }), /^secret "a": the content is empty$/],
    [
      'too much data',
      request('secret', 'a', { data: Buffer.alloc(512_001) }),
      /the content has 512001 bytes; a secret can have at most 512000/,
    ],
    ['too much data', request('config', 'a', { data: Buffer.alloc(1_024_001) }), /can have at most 1024000$/],
    ['a name with a slash', request('config', 'a/b'), /invalid name "a\/b"/],
    [
      'a secret as a template',
      request('secret', 'a', { spec: { name: 'a', labels: {}, templateDriver: 'golang' } }),
      /^secret "a": only configs can be templates$/,
    ],
    [
      'an invalid template',
      request('config', 'a', {
        spec: { name: 'a', labels: {}, templateDriver: 'golang' },
        data: Buffer.from('{{.Task.Nme}}'),
      }),
      /invalid template \{\{\.Task\.Nme\}\} in "\{\{\.Task\.Nme\}\}": unknown field \.Nme/,
    ],
  ];
  for (const [what, asked, reason] of refused) {
    it(`are refused with ${what} (${asked.kind})`, async () => {
      const { api, store } = await openApi(...PRESENT_CLUSTER);
      await assertRefused(store, () => api.createFile(asked), 'INVALID_ARGUMENT', reason);
    });
  }

  it('have unique names for each kind, regardless of case', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    await api.createFile(request('secret'));
    await api.createFile(request('config'));
    const again = () => api.createFile(request('secret', 'PASS'));
    await assertRefused(store, again, 'ALREADY_EXISTS', /^a secret named "pass" already exists/);
  });

  it('are refused while a manager does not support them', async () => {
    const { api, store } = await openApi(...CLUSTER);
    const create = () => api.createFile(request('secret'));
    await assertRefused(
      store,
      create,
      'FAILED_PRECONDITION',
      /manager "\S*m1" runs an earlier version of Skep without support for secrets/,
    );
  });
});

describe('an update of a secret or config', () => {
  const change = { reference: 'pass', addLabels: {}, removeLabels: [] };

  it('adds the new version to a service without a conflict for clients that read the service earlier', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    await api.createFile(request('secret'));
    const { service: read } = await api.createService(specWith([reference('pass')]));
    await api.updateFile({ kind: 'secret', ...change, data: Buffer.from('shark') });
    await store.update((view) => decideFiles(view, { nowMs: NOW_MS, newId: counter('new') }).changes);
    const update = (labels: Readonly<Record<string, string>>) =>
      api.updateService({
        reference: 'web',
        version: read.version,
        spec: { ...read.spec, labels },
        rollback: false,
      });
    const { service: updated } = await update({ a: '1' });
    assert.deepEqual(
      [updated.spec.labels, updated.spec.task.container.secrets?.items[0]?.version],
      [{ a: '1' }, 2],
    );
    await assertRefused(store, () => update({ a: '2' }), 'CONFLICT', /update out of sequence/);
  });

  it('has the same size limits, and a template remains a template', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    await api.createFile(
      request('config', 'pass', { spec: { name: 'pass', labels: {}, templateDriver: 'golang' } }),
    );
    const update = (data: Uint8Array) => () => api.updateFile({ kind: 'config', ...change, data });
    await assertRefused(
      store,
      update(Buffer.alloc(1_024_001)),
      'INVALID_ARGUMENT',
      /can have at most 1024000$/,
    );
    await assertRefused(store, update(Buffer.alloc(0)), 'INVALID_ARGUMENT', /the content is empty$/);
    await assertRefused(store, update(Buffer.from('{{.Nothing}}')), 'INVALID_ARGUMENT', /invalid template/);
    const { file } = await update(Buffer.from('{{.Task.Slot}}'))();
    assert.deepEqual([file.spec.templateDriver, file.number], ['golang', 2]);
  });

  it('can change only the labels', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    await api.createFile(request('secret'));
    const labels = { addLabels: { a: 'b' }, removeLabels: ['tier', 'nothing'] };
    const { file, isNewContent } = await api.updateFile({ kind: 'secret', ...change, ...labels });
    assert.deepEqual([file.spec.labels, isNewContent, store.view().secrets.size], [{ a: 'b' }, false, 1]);
  });

  it('is needed before a service can use the new version number', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    await api.createFile(request('secret'));
    const create = () => api.createService(specWith([reference('pass', { version: 2, fixed: true })]));
    await assertRefused(store, create, 'NOT_FOUND', /^service "web": secret "pass" has no version 2$/);
  });
});

describe('a secret or config of a stack', () => {
  it('is created once, and updated only if its labels or content change', async () => {
    const { store } = await openApi(...PRESENT_CLUSTER);
    const deploy = async (changes: Partial<CreateFileRequest> = {}) => {
      let count = 0;
      await store.update((view) => {
        const context = { nowMs: 1, newId: () => 'f1' };
        const { changes: made } = deployFileRule(view, context, request('config', 'site', changes));
        count = made.length;
        return made;
      });
      return count;
    };
    assert.deepEqual([await deploy(), await deploy()], [1, 0]);
    assert.equal(await deploy({ spec: { name: 'site', labels: { tier: 'silver' } } }), 1);
    assert.deepEqual(store.view().configs.get('f1')?.spec.labels, { tier: 'silver' });
    const shark = { spec: { name: 'site', labels: { tier: 'silver' } }, data: Buffer.from('shark') };
    assert.deepEqual([await deploy(shark), await deploy(shark)], [1, 0]);
    const versions = [...store.view().configs.values()].map(({ id, data, number }) => [
      id,
      `${data}`,
      number,
    ]);
    assert.deepEqual(versions, [
      ['f1', 'swordfish', undefined],
      ['f1.2', 'shark', 2],
    ]);
  });
});

describe('a service with secrets and configs', () => {
  it('stores their ids, and prevents their removal', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    const { id } = await api.createFile(request('secret'));
    await api.createFile(request('config'));
    const { service } = await api.createService(specWith([reference('pass')], [reference('pass')]));
    assert.deepEqual(service.spec.task.container.secrets?.items, [{ ...reference('pass'), id }]);
    for (const kind of KINDS) {
      const remove = () => api.removeFile({ kind, reference: 'pass' });
      const reason = new RegExp(`^${kind} "pass" is in use by service web$`);
      await assertRefused(store, remove, 'FAILED_PRECONDITION', reason);
    }
    await api.removeService({ reference: 'web' });
    await api.removeFile({ kind: 'secret', reference: 'pass' });
    assert.equal(store.view().secrets.size, 0);
  });

  it('prevents the removal of the key of a repository', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    await api.createFile(request('secret'));
    const object = { kind: 'repository', id: 'r1', spec: { name: 'shop', secret: 'pass' } } as Repository;
    const view = { ...store.view(), repositories: new Map([[object.id, object]]) };
    const remove = { kind: 'secret', reference: 'pass' } as const;
    assert.throws(() => removeFileRule(view, remove), /credentials for the repository of the stack shop/);
  });

  it('is told that the key of a repository outlasts its stack', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    await api.createFile({ ...request('secret'), spec: { name: 'pass', labels: { [STACK_LABEL]: 'keys' } } });
    const object = { kind: 'repository', id: 'r1', spec: { name: 'shop', secret: 'pass' } } as Repository;
    const view = { ...store.view(), repositories: new Map([[object.id, object]]) };
    assert.deepEqual(removeStackRule(view, { nowMs: 0, newId: () => 'new' }, 'keys').result, {
      parts: [],
      warnings: ['secret pass stays: it has the credentials for the repository of the stack shop'],
    });
  });

  it('prevents the removal of previous secrets during an update, and cannot roll back to removed ones', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    await api.createFile(request('secret'));
    const { service } = await api.createService(specWith([reference('pass')]));
    await api.updateService({ reference: 'web', version: 0, rollback: false, spec: specWith([]) });
    const remove = () => api.removeFile({ kind: 'secret', reference: 'pass' });
    const { unproven: _, ...stored } = store.view().services.get(service.id) ?? assert.fail();
    const put = (state: 'updating' | 'completed') =>
      store.update(() => [
        { kind: 'put', object: { ...stored, updateStatus: { state, startedAtMs: 1, message: '' } } },
      ]);
    await put('updating');
    await assertRefused(store, remove, 'FAILED_PRECONDITION', /in use by service web/);
    await put('completed');
    await remove();
    const goBack = () => api.updateService({ reference: 'web', version: 0, rollback: true });
    await assertRefused(store, goBack, 'NOT_FOUND', /^service "web": No such secret: pass$/);
  });

  const refused: readonly (readonly [string, readonly FileReference[], readonly FileReference[], RegExp])[] =
    [
      ['an unknown secret', [reference('other')], [], /^service "web": No such secret: other$/],
      [
        'two files with the same target',
        [reference('pass', { target: '/pass' })],
        [reference('pass')],
        /the config "pass" and the secret "pass" have the same target "\/pass"/,
      ],
      [
        'a target outside of the folder',
        [reference('pass', { target: '../x' })],
        [],
        /invalid target "\.\.\/x" of the secret "pass"/,
      ],
      [
        'a target in /proc',
        [],
        [reference('pass', { target: '/proc/x' })],
        /the config "pass" cannot be mounted at "\/proc\/x"/,
      ],
      ['a user name', [reference('pass', { uid: 'www' })], [], /the uid of .* must be a number/],
    ];
  for (const [what, secrets, configs, reason] of refused) {
    it(`is refused with ${what}`, async () => {
      const { api, store } = await openApi(...PRESENT_CLUSTER);
      for (const kind of KINDS) await api.createFile(request(kind));
      const code = secrets[0]?.name === 'other' ? 'NOT_FOUND' : 'INVALID_ARGUMENT';
      await assertRefused(store, () => api.createService(specWith(secrets, configs)), code, reason);
    });
  }
});

describe('the content of a secret', () => {
  it('is only available to the node of an active task that uses it', async () => {
    const { api, store } = await openApi(...PRESENT_CLUSTER);
    const { id } = await api.createFile(request('secret'));
    const other = await api.createFile(request('secret', 'other'));
    const { task: spec } = specWith([reference('pass', { id })]);
    const on = { nodeId: 'w1', spec };
    await store.update(() => [
      { kind: 'put', object: task('t1', 'web', 'STARTING', on) },
      { kind: 'put', object: task('t2', 'web', 'FAILED', on) },
    ]);
    assert.deepEqual(fileOfTask(store.view(), 'w1', 't1', id).data, VALUE);
    for (const [nodeId, taskId, fileId] of [
      ['w2', 't1', id],
      ['w1', 't2', id],
      ['w1', 't3', id],
      ['w1', 't1', other.id],
    ] as const) {
      assert.throws(() => fileOfTask(store.view(), nodeId, taskId, fileId), { code: 'PERMISSION_DENIED' });
    }
    await store.update(() => [{ kind: 'remove', objectKind: 'secret', id }]);
    assert.throws(() => fileOfTask(store.view(), 'w1', 't1', id), { code: 'FAILED_PRECONDITION' });
  });
});
