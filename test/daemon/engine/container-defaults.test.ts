import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { readContainerDefaults } from '../../../daemon/engine/container-defaults.ts';
import { parseDaemonOptions } from '../../../daemon/options/options.ts';

const folder = mkdtempSync(join(tmpdir(), 'skep-defaults-'));
const defaultsOf = (...flags: readonly string[]) =>
  readContainerDefaults(parseDaemonOptions(['node', 'skepd', ...flags]));

describe('the container defaults of skepd', () => {
  after(() => rmSync(folder, { recursive: true }));

  it('are unrestricted without a flag', async () => {
    const { noNewPrivileges, seccompProfile, idMap } = await defaultsOf();
    assert.deepEqual([noNewPrivileges, seccompProfile, idMap], [false, undefined, undefined]);
  });

  it('can include no new privileges and a seccomp profile', async () => {
    const path = join(folder, 'profile.json');
    writeFileSync(path, '\uFEFF{"defaultAction":"SCMP_ACT_ALLOW"}');
    const defaults = await defaultsOf('--no-new-privileges', '--seccomp-profile', path);
    assert.equal(defaults.noNewPrivileges, true);
    assert.equal(defaults.seccompProfile, '{"defaultAction":"SCMP_ACT_ALLOW"}');
    assert.equal((await defaultsOf('--seccomp-profile', 'unconfined')).seccompProfile, 'unconfined');
  });

  it('prevent the start of the daemon if they are invalid', async () => {
    const path = join(folder, 'broken.json');
    writeFileSync(path, '{"defaultAction":"MAYBE"}');
    for (const file of [path, join(folder, 'missing.json')])
      await assert.rejects(defaultsOf('--seccomp-profile', file), {
        code: 'INVALID_ARGUMENT',
        message: /--seccomp-profile/,
      });
    await assert.rejects(defaultsOf('--userns-remap', 'nobody-of-this-name'), {
      code: 'FAILED_PRECONDITION',
      message: '--userns-remap: no user nobody-of-this-name on this node',
    });
  });
});
