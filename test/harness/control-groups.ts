import { existsSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from './eventually.ts';

/** Kills the processes of a group. Version 1 has no file for this, and its frozen processes cannot end. */
function endMembers(group: string): void {
  const freezer = join(group, 'freezer.state');
  if (existsSync(freezer)) writeFileSync(freezer, 'THAWED');
  for (const pid of readFileSync(join(group, 'cgroup.procs'), 'utf8').split('\n')) {
    if (Number(pid) > 1) process.kill(Number(pid), 'SIGKILL');
  }
}

function removeGroup(group: string): void {
  if (!existsSync(group)) return;
  for (const entry of readdirSync(group, { withFileTypes: true })) {
    if (entry.isDirectory()) removeGroup(join(group, entry.name));
  }
  endMembers(group);
  rmdirSync(group);
}

/** Removes control groups of a test, including processes and groups that remained in them after a failure. */
export async function removeGroups(groups: readonly string[]): Promise<void> {
  for (const group of groups) {
    // The kernel releases a group shortly after its last process has ended.
    await eventually(`the end of ${group}`, () => {
      try {
        removeGroup(group);
        return true;
      } catch {
        return false;
      }
    });
  }
}
