import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { applyCapabilities } from '../../agent/containers/executor/core/capabilities.ts';
import { skipReason, startTestNode } from '../agent/containers/executor/test-node.ts';
import { startLocalNode } from '../daemon/local-node.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { refusal } from '../harness/refusal.ts';
import { skep } from './command-line.ts';

const PROFILES = '/sys/kernel/security/apparmor/profiles';
/** True on an emulated test machine. Elsewhere, these tests would remove the profile of other containers. */
const isTestMachine = existsSync('/etc/skep-tests') && existsSync(PROFILES);
const skip = skipReason || (isTestMachine ? false : 'needs the test machine with AppArmor');
const OWN = 'skep-default (enforce)\n';
const LABEL = ['cat', '/proc/self/attr/current'];
const options = { env: ['PATH=/bin'], workdir: '/', user: '', timeoutMs: 60_000 };

/** Loads a profile into the kernel, or removes it. */
function changeProfile(action: '--replace' | '--remove', profile: string): void {
  execFileSync('apparmor_parser', [action, '--skip-cache', '--quiet'], { input: profile, stdio: 'pipe' });
}

describe('a container on a node with AppArmor', { skip }, () => {
  const node = duringSuite(startTestNode);

  it('runs with the default profile of Skep, as do commands of `skep exec`', async () => {
    await node.executor.start(node.request('own', ['sleep', '1000'], { init: true }));
    const pid = (await node.executor.list()).find(({ id }) => id === 'own')?.pid;
    assert.equal(readFileSync(`/proc/${pid}/attr/current`, 'utf8'), OWN);
    assert.equal((await node.executor.exec('own', LABEL, options)).output, OWN);
    await node.end('own');
  });

  it('cannot mount or change settings of the kernel with the default profile, even if it is privileged', async () => {
    const capabilities = applyCapabilities(['SYS_ADMIN'], []);
    const rights = { capabilities, seccompProfile: 'unconfined' };
    const mount = 'mount -t tmpfs tmpfs /tmp && echo mounted';
    assert.match((await node.run('bound', mount, rights)).output, /Permission denied/);
    const free = { ...rights, apparmorProfile: 'unconfined' };
    assert.equal((await node.run('free', mount, free)).output, 'mounted\n');

    // A privileged container can write this file. `h` only makes the kernel print its help.
    const requestHelp = 'echo h > /proc/sysrq-trigger && echo accepted';
    const open = { privileged: true, apparmorProfile: 'skep-default' };
    assert.match((await node.run('held', requestHelp, open)).output, /Permission denied/);
    assert.equal((await node.run('privileged', requestHelp, { privileged: true })).output, 'accepted\n');
    const write =
      'echo 1 > /proc/sys/vm/overcommit_memory || echo 64 > /proc/sys/kernel/shmmni && echo shared';
    assert.match(
      (await node.run('set', write, open)).output,
      /^shared\n.*overcommit_memory: Permission denied/,
    );
  });

  it('keeps the profile with a user namespace, and with no-new-privileges', async () => {
    const ids = [{ inside: 0, outside: 100_000, count: 65_536 }];
    const mapped = { idMap: { users: ids, groups: ids } };
    for (const [id, more] of [
      ['mapped', mapped],
      ['locked', { noNewPrivileges: true, user: 'bee' }],
    ] as const)
      assert.equal((await node.run(id, LABEL.join(' '), more)).output, OWN, id);
  });

  it('reloads the default profile if it was removed, and refuses a custom profile that is not loaded', async () => {
    changeProfile('--remove', 'profile skep-default {}');
    assert.doesNotMatch(readFileSync(PROFILES, 'utf8'), /skep-default/);
    assert.equal((await node.run('again', LABEL.join(' '))).output, OWN);
    const strict = { apparmorProfile: 'strict' };
    await assert.rejects(
      node.run('strict', 'true', strict),
      refusal('FAILED_PRECONDITION', /"strict" is not loaded on this node/),
    );
    changeProfile('--replace', 'profile strict flags=(attach_disconnected) { file, deny /etc/passwd r, }');
    const { output } = await node.run('strict', 'cat /proc/self/attr/current /etc/passwd', strict);
    assert.match(output, /^strict \(enforce\)\n.*Permission denied/);
    changeProfile('--remove', 'profile strict {}');
  });
});

describe('skep on a node with AppArmor', { skip }, () => {
  const node = duringSuite(startLocalNode);

  it('runs containers with the default profile, and `skep inspect` shows it', async () => {
    const run = (...words: readonly string[]) => skep(node, 'run', '--network', 'none', ...words);
    assert.equal(await run('--rm', 'box', ...LABEL), OWN);
    assert.equal(await run('--rm', '--security-opt', 'apparmor=unconfined', 'box', ...LABEL), 'unconfined\n');
    await run('--detach', '--name', 'shown', 'box', 'sleep', '1000');
    assert.equal(await skep(node, 'exec', 'shown', ...LABEL), OWN);
    const shown = await skep(node, 'inspect', '--format', '{{.AppArmorProfile}}', 'shown');
    assert.equal(shown, 'skep-default\n');
    await skep(node, 'rm', '--force', 'shown');
  });
});
