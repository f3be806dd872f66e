import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { describe, it, type TestContext } from 'node:test';
import { setFrozen } from '../../runtime/control-groups.ts';
import { makeFolder } from '../harness/folder.ts';

/** Calls `setFrozen` for a folder that imitates a group with the given event. Returns the written request. */
async function request(test: TestContext, freeze: boolean, event: string): Promise<string> {
  const group = makeFolder(test);
  writeFileSync(`${group}/cgroup.events`, `populated 1\n${event}\n`);
  await setFrozen([group], freeze, { version: 2, mountPoint: group });
  return readFileSync(`${group}/cgroup.freeze`, 'utf8');
}

describe('the freezer of cgroup v2', () => {
  it('succeeds when the kernel reports that the group is frozen', async (test) => {
    assert.equal(await request(test, true, 'frozen 1'), '1');
  });

  it('fails if the processes do not freeze in time', async (test) => {
    let nowMs = 0;
    test.mock.method(performance, 'now', () => {
      nowMs += 1000;
      return nowMs;
    });
    await assert.rejects(request(test, true, 'frozen 0'), { code: 'DEADLINE_EXCEEDED' });
  });

  it('thaws a group without waiting for a frozen parent', async (test) => {
    assert.equal(await request(test, false, 'frozen 1'), '0');
  });
});
