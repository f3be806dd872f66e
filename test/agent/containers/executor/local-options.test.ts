import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, readlinkSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { cgroupFolders, readCgroupLayout } from '../../../../agent/containers/executor/core/cgroup-plan.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { skipReason, startTestNode } from './test-node.ts';

describe('the options of standalone containers', { skip: skipReason }, () => {
  const node = duringSuite(startTestNode);
  const inside = { env: ['PATH=/bin'], workdir: '/', user: '', timeoutMs: 30_000 };

  it('set a domain name without changing that of the node', async () => {
    const { output } = await node.run('domain', 'cat /proc/sys/kernel/domainname', {
      domainname: 'hive.example',
    });
    assert.equal(output, 'hive.example\n');
    assert.notEqual(readFileSync('/proc/sys/kernel/domainname', 'utf8').trim(), 'hive.example');
  });

  it('set the file mode mask, also for exec', async () => {
    await node.executor.start(
      node.request('mask', ['sh', '-c', 'umask > /mask; sleep 1000'], { umask: 0o027 }),
    );
    const { output } = await node.executor.exec('mask', ['sh', '-c', 'umask; cat /mask'], inside);
    assert.equal(output, '0027\n0027\n');
    const usual = await node.run('usual', 'umask');
    assert.equal(usual.output, '0022\n');
  });

  it('show the control groups of the node on request', async () => {
    const { pid } = await node.executor.start(
      node.request('groups', ['sleep', '1000'], { seesAllGroups: true }),
    );
    assert.equal(readlinkSync(`/proc/${pid}/ns/cgroup`), readlinkSync('/proc/self/ns/cgroup'));
    const { output } = await node.executor.exec('groups', ['cat', '/proc/self/cgroup'], inside);
    assert.match(output, new RegExp(`(:memory:|^0::).*${node.cgroupParent}/groups\n`));
  });

  it('set another parent group, whose remains are removed after the keeper is lost', async () => {
    const layout = readCgroupLayout(readFileSync('/proc/self/mountinfo', 'utf8'));
    const cgroupParent = `${node.cgroupParent}-web`;
    const folders = cgroupFolders(layout, `${cgroupParent}/placed`);
    const above = cgroupFolders(layout, cgroupParent);
    try {
      await node.executor.start(node.request('placed', ['sleep', '1000'], { cgroupParent }));
      assert.ok(folders.every((folder) => existsSync(folder)));
      assert.deepEqual(node.cgroups('placed'), []);
      await node.end('placed');
      assert.deepEqual(
        folders.filter((folder) => existsSync(folder)),
        [],
      );
      // Simulates the remains of a killed keeper.
      mkdirSync(join(node.stateFolder, 'placed'));
      writeFileSync(join(node.stateFolder, 'placed', 'cgroup-parent'), cgroupParent);
      for (const folder of folders) mkdirSync(folder);
      await node.executor.cleanLeftovers([]);
      assert.deepEqual(
        folders.filter((folder) => existsSync(folder)),
        [],
      );
    } finally {
      for (const folder of above) rmdirSync(folder);
    }
  });
});
