import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  decodeNote,
  encodeNote,
  planContainer,
  planReplacement,
} from '../../../../agent/containers/executor/core/container-plan.ts';
import type { ContainerBind, ContainerRequest } from '../../../../agent/containers/executor/executor.ts';
import type { Step } from '../../../../agent/containers/executor/protocol.ts';
import { refusal } from '../../../harness/refusal.ts';
import { containerRequest } from '../../../samples/container.ts';

const PROGRAM = 'system_u:system_r:container_t:s0:c1,c2';
const FILE = 'system_u:object_r:container_file_t:s0:c1,c2';
const SHARED = 'system_u:object_r:container_file_t:s0';
const LAYER = 'system_u:object_r:container_ro_file_t:s0';
const host = {
  cgroups: { version: 2, mountPoint: '/sys/fs/cgroup' },
  cgroupParent: '/skep',
  stateFolder: '/state',
} as const;

const bind = (source: string, more: Partial<ContainerBind> = {}): ContainerBind => ({
  source,
  target: `/in${source}`,
  readOnly: false,
  propagation: 'rprivate',
  ...more,
});
const request = containerRequest({
  id: 'web',
  init: true,
  files: [{ target: '/etc/hosts', content: '' }],
  binds: [
    bind('/plain'),
    bind('/own', { relabel: 'private' }),
    bind('/all', { relabel: 'shared' }),
    bind('/volume', { isManaged: true }),
  ],
});
const plan = (more: Partial<ContainerRequest> = {}) =>
  planContainer({ ...request, ...more }, host, null, undefined, {
    program: PROGRAM,
    file: FILE,
    layer: LAYER,
  });

/** Returns the label of each file system or file by its path. */
function labelsOf(steps: readonly Step[]): Readonly<Record<string, string | undefined>> {
  return Object.fromEntries(
    steps.flatMap(({ kind, path, text }) => (kind === 'label' ? [[path, text]] : [])),
  );
}

describe('a plan with SELinux labels', () => {
  it('labels the files of the container, and binds only on request', () => {
    assert.deepEqual(labelsOf(plan().steps), {
      ...Object.fromEntries(request.layers.map((path) => [path, LAYER])),
      '/state/web/files': FILE,
      '/own': FILE,
      '/all': SHARED,
      '/volume': SHARED,
      'the reaper': LAYER,
      '/dev/mqueue': FILE,
    });
  });

  it('mounts all private file systems with a label, also with mapped users', () => {
    const ids = [{ inside: 0, outside: 100_000, count: 65_536 }];
    for (const more of [{}, { idMap: { users: ids, groups: ids } }]) {
      const { steps } = plan(more);
      const own = steps.filter(
        ({ kind, other }) => kind === 'overlay' || other === 'tmpfs' || other === 'devpts',
      );
      assert.deepEqual(new Set(own.map(({ path }) => path)).size, 4);
      for (const { path, text } of own) assert.ok(text?.endsWith(`,context="${FILE}"`), path);
      const kernels = steps.filter(({ other }) => other === 'proc' || other === 'sysfs');
      assert.ok(kernels.length === 2 && kernels.every(({ text }) => text === undefined));
      for (const { kind, text } of steps) if (kind === 'deviceTree') assert.equal(text, FILE);
    }
  });

  it('has no labels on a node without SELinux', () => {
    const { steps } = planContainer(request, host);
    assert.deepEqual(labelsOf(steps), {});
    assert.ok(!steps.some(({ text }) => text?.includes('context=')));
  });

  it('labels a file that later replaces a secret', () => {
    const { note } = plan();
    const steps = planReplacement(decodeNote(encodeNote(note)), 'web', [
      bind('/secret', { isManaged: true }),
    ]);
    assert.deepEqual(labelsOf(steps), { '/secret': SHARED });
    assert.ok(
      steps.findIndex(({ kind }) => kind === 'label') < steps.findIndex(({ kind }) => kind === 'treeOpen'),
    );
  });

  it('is refused if too many layers leave no space for the label', () => {
    const layers = Array.from({ length: 190 }, (_, number) => `/layers/${String(number).padStart(20, '0')}`);
    planContainer({ ...request, layers }, host);
    assert.throws(
      () => plan({ layers }),
      refusal('FAILED_PRECONDITION', /too many layers for a mount with a label/),
    );
  });
});
