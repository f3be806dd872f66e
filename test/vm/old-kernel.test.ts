import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { release } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { versionFinding } from '../../lib/host-check/kernel-check.ts';
import { projectRoot } from '../../platform/project.ts';

const isOld = versionFinding(release()).state === 'fails';
const skip = isOld ? false : 'needs a kernel that is too old: npm run test:vm -- vm/old-kernel';
const TIMEOUT_MS = 300_000;
/** Lists everything that a start of Skep could leave on a machine. */
const LIST_SYSTEM_STATE = `ip -oneline address; ip rule; nft list ruleset; cut -d ' ' -f 5 /proc/self/mountinfo
find /var /run /etc /sys/fs/cgroup ! -path '/run/skep-test*' | sort`;

function run(program: string, ...words: readonly string[]) {
  const { status, stdout, stderr } = spawnSync(program, words, { encoding: 'utf8', timeout: TIMEOUT_MS });
  return { status, stdout, stderr };
}

const skepProgram = (name: 'skep' | 'skepd') => join(projectRoot(), 'bin', name);

describe('a kernel that is too old', { skip }, () => {
  it('stops the daemon with an error, before it changes anything', () => {
    const before = run('sh', '-c', LIST_SYSTEM_STATE);
    const { status, stdout, stderr } = run(skepProgram('skepd'));
    assert.equal(status, 1);
    assert.match(stderr, /^skepd: the kernel 5\.\S+ is older than 5\.12 and cannot mount .*Debian 12.*\n$/);
    assert.equal(stdout, '');
    assert.deepEqual(run('sh', '-c', LIST_SYSTEM_STATE), before);
    assert.equal(existsSync('/var/lib/skep'), false);
  });

  it('is reported by `skep system check`, with the consequences and a solution', () => {
    const before = run('sh', '-c', LIST_SYSTEM_STATE);
    const { status, stdout } = run(skepProgram('skep'), 'system', 'check');
    assert.equal(status, 1);
    assert.match(stdout, /^error +kernel +5\.\S+ is older than 5\.12 and cannot mount .*\n +→ upgrade to /m);
    assert.match(stdout, /^ok +overlay +available$/m);
    assert.deepEqual(run('sh', '-c', LIST_SYSTEM_STATE), before);
  });
});
