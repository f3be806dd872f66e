import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  checkRelabel,
  contextsOf,
  contextText,
  freeLevel,
  labelOfRoot,
  labelsOf,
  parseContext,
  SKEP_CONTEXTS,
  sharedLabel,
} from '../../../lib/containers/security-modules.ts';
import { projectRoot } from '../../../platform/project.ts';
import { refusal } from '../../harness/refusal.ts';

const CONTEXTS = contextsOf(
  '# of the policy\nprocess = "system_u:system_r:container_t:s0"\nfile = "system_u:object_r:container_file_t:s0"\nro_file = "system_u:object_r:container_ro_file_t:s0"\n',
);
assert.ok(CONTEXTS !== undefined);
const LEVEL = 's0:c1,c2';
const OWN = {
  program: 'system_u:system_r:container_t:s0:c1,c2',
  file: 'system_u:object_r:container_file_t:s0:c1,c2',
  layer: 'system_u:object_r:container_ro_file_t:s0',
};

describe('the SELinux label of a container', () => {
  it('uses the contexts of the policy', () => {
    assert.deepEqual(labelsOf({ isOnNode: false }, CONTEXTS, LEVEL), OWN);
    assert.equal(contextsOf('process = "system_u:system_r:container_t:s0"'), undefined);
    assert.equal(contextsOf(''), undefined);
    for (const text of [OWN.program, 'u:r:t'])
      assert.equal(contextText(parseContext(text) ?? assert.fail()), text);
    assert.equal(parseContext('kernel'), undefined);
  });

  it('has by default the types of the module in the package', () => {
    const module = join(projectRoot(), 'packaging/host/usr/share/selinux/packages/skep.cil');
    const brought = readFileSync(module, 'utf8').matchAll(/^\(type (\w+)\)$/gm);
    const types = Object.values(SKEP_CONTEXTS).map(({ type }) => type);
    assert.deepEqual([...brought].map(([, type]) => type).sort(), types.sort());
  });

  it('has a unique level, after any sequence of starts and ends', async () => {
    const step = fc.record({ id: fc.string({ minLength: 1, maxLength: 4 }), ends: fc.boolean() });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
        const levels = new Map<string, string>();
        for (const { id, ends } of steps) {
          if (ends) levels.delete(id);
          else if (!levels.has(id)) levels.set(id, freeLevel(id, new Set(levels.values())));
        }
        assert.equal(new Set(levels.values()).size, levels.size);
        for (const level of levels.values()) {
          const [, first, second] = /^s0:c(\d+),c(\d+)$/.exec(level) ?? assert.fail(level);
          assert.ok(Number(first) < Number(second) && Number(second) < 1_024, level);
        }
      }),
      { seed: 1, numRuns: 50 },
    );
    assert.equal(freeLevel('web', new Set()), freeLevel('web', new Set(['s0:c1,c2'])));
  });

  it('is not set if the container needs access to the host, unless it is specified', () => {
    for (const options of [
      { privileged: true, isOnNode: false },
      { isOnNode: true },
      { selinux: { disabled: true }, isOnNode: false },
    ]) {
      const { program, file } = labelsOf(options, CONTEXTS, LEVEL);
      assert.deepEqual([program, file], [undefined, 'system_u:object_r:container_file_t:s0:c1022,c1023']);
    }
    const specified = {
      privileged: true,
      isOnNode: true,
      selinux: { type: 'mine_t', level: 's0', fileType: 'my_file_t' },
    };
    assert.deepEqual(labelsOf(specified, CONTEXTS, LEVEL), {
      program: 'system_u:system_r:mine_t:s0',
      file: 'system_u:object_r:my_file_t:s0',
      layer: OWN.layer,
    });
  });

  it('is that of the container whose process namespace it shares', () => {
    const joined = 'system_u:system_r:container_t:s0:c8,c9';
    const { program, file } = labelsOf({ isOnNode: false, joined }, CONTEXTS, LEVEL);
    assert.deepEqual([program, file], [joined, 'system_u:object_r:container_file_t:s0:c8,c9']);
  });

  it('has no categories for files that other containers use too', () => {
    assert.equal(sharedLabel(OWN.file), 'system_u:object_r:container_file_t:s0');
    assert.equal(sharedLabel('u:object_r:t'), 'u:object_r:t');
  });

  it('is read from the mounts of a process', () => {
    const line = (place: string, options: string) => `1 0 0:1 / ${place} rw - overlay overlay ${options}`;
    const mounts = [line('/', `rw,context="${OWN.file}",lowerdir=a`), line('/dev', 'rw,context=a:b:c')];
    assert.equal(labelOfRoot(mounts.join('\n')), OWN.file);
    assert.equal(labelOfRoot(line('/', 'rw,context=a:b:c:s0,volatile')), 'a:b:c:s0');
    assert.equal(labelOfRoot(line('/', 'rw,seclabel,lowerdir=a')), '');
  });

  it('is never set on system folders', () => {
    for (const path of [
      '/',
      '/etc',
      '/usr',
      '/usr/share/x',
      '/var',
      '/var/lib',
      '/home',
      '/proc/1',
      '/boot/grub',
    ])
      assert.throws(() => checkRelabel(path), refusal('FAILED_PRECONDITION', /the node needs it/), path);
    for (const path of ['/etc/site', '/srv/web', '/home/bee', '/var/lib/site', '/data', '/usrlocal'])
      checkRelabel(path);
  });
});
