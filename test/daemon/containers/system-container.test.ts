import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { createReadStream, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { projectRoot } from '../../../platform/project.ts';
import { skipReason } from '../../agent/containers/executor/test-node.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { boxOf, header, type LocalNode, startLocalNode, until } from '../local-node.ts';

const PACKAGES = ['systemd-sysv', 'busybox-static'];
const hasPackages = spawnSync('apt-cache', ['show', ...PACKAGES]).status === 0;
const skip = skipReason || (hasPackages ? false : 'needs apt and its list of Debian packages');
/** Units that are not needed in the container. */
const DISABLED_UNITS = ['getty.target', 'systemd-firstboot.service'];
/** Makes systemd power off. */
const STOP_SIGNAL = 'SIGRTMIN+3';

/** Creates the image `system` with systemd from Debian packages. */
async function importSystem({ folder, local }: LocalNode): Promise<void> {
  const files = join(folder, 'files');
  const units = join(files, 'etc', 'systemd', 'system');
  mkdirSync(units, { recursive: true });
  for (const unit of DISABLED_UNITS) symlinkSync('/dev/null', join(units, unit));
  writeFileSync(join(files, 'etc', 'passwd'), 'root:x:0:0:root:/root:/bin/sh\n');
  writeFileSync(join(files, 'etc', 'group'), 'root:x:0:\n');
  const archive = join(folder, 'system.tar');
  const build = join(projectRoot(), 'cluster-examples', 'from-debian', 'build-rootfs.sh');
  execFileSync('sh', [build, '--files', files, archive, ...PACKAGES]);
  async function* upload() {
    const changes = ['CMD ["/sbin/init"]', `STOPSIGNAL ${STOP_SIGNAL}`];
    yield { header: { reference: 'system', changes, message: '' }, data: new Uint8Array(0) };
    for await (const data of createReadStream(archive)) yield { data };
  }
  await local().importImage(upload());
}

describe('a container with systemd', { skip }, () => {
  const node = duringSuite(startLocalNode, importSystem);

  it('starts its units in separate cgroups, responds to systemctl, and powers off when it is stopped', async () => {
    const calls = node.containers();
    const spec = boxOf('', {}, { image: 'system', args: [], privileged: true });
    const { id } = await calls.create({ spec });
    await calls.start({ reference: id });

    const argv = ['systemctl', 'is-system-running', '--wait'];
    const settings = { env: [], workdir: '', user: '', tty: false, stdin: false, privileged: false };
    let output = '';
    const isRunning = async () => {
      output = '';
      const request = header({ exec: { reference: id, argv, ...settings, detach: false } });
      for await (const { data } of calls.exec(request)) output += Buffer.from(data).toString();
      return output === 'running\n';
    };
    await until('a running system', isRunning).catch((thrown: unknown) => {
      throw new Error(`systemctl returned: ${output}`, { cause: thrown });
    });
    const { pid } = await calls.inspect({ reference: id, size: false });
    const groups = readFileSync(`/proc/${pid}/cgroup`, 'utf8');
    assert.match(groups, new RegExp(`^0::.*/${id}/init.scope$`, 'm'));

    await calls.stop({ reference: id, signal: '', graceMs: 60_000 });
    const { exitCode } = await calls.inspect({ reference: id, size: false });
    // 128 + SIGINT, with which the kernel ends the first process after a power off (reboot(2)).
    assert.equal(exitCode, 130);
    await calls.remove({ reference: id, force: false, volumes: true });
  });
});
