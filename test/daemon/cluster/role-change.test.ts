import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { managerFolder } from '../../../daemon/cluster/manager-role.ts';
import type { MembershipContext } from '../../../daemon/cluster/membership-context.ts';
import { checkRole } from '../../../daemon/cluster/role-change.ts';
import type { NodeRole } from '../../../lib/domain/objects.ts';
import { createSerialQueue } from '../../../platform/slots.ts';

/** Returns what the node is after one check, if the managers issue certificates with this role. */
async function afterCheck(issued: NodeRole) {
  const dataRoot = await mkdtemp(join(tmpdir(), 'skep-role-'));
  const identity = { role: 'manager' };
  const active = {
    state: { role: 'manager', raftId: 2, outdatedRaftId: 2, storeAddress: '', managers: [] },
    manager: null,
    agent: { session: { node: () => ({ spec: { role: 'worker' } }) } },
    identities: { current: () => identity },
    renewal: { renewNow: async () => Object.assign(identity, { role: issued }) },
    secrets: { dropKeys: async () => undefined },
  };
  const context = {
    active,
    options: { dataRoot },
    clock: { schedule: () => () => undefined },
    log: () => undefined,
    cancelRoleCheck: () => undefined,
    runSerially: createSerialQueue(),
  } as unknown as MembershipContext;
  try {
    await mkdir(managerFolder(dataRoot));
    checkRole(context);
    await context.runSerially(async () => undefined);
    return { role: active.state.role, hasData: existsSync(managerFolder(dataRoot)) };
  } finally {
    await rm(dataRoot, { recursive: true });
  }
}

describe('a demoted node whose manager does not run', () => {
  it('becomes a worker, and removes the data of the manager', async () => {
    assert.deepEqual(await afterCheck('worker'), { role: 'worker', hasData: false });
  });

  it('keeps the data until it gets the certificate of a worker', async () => {
    assert.deepEqual(await afterCheck('manager'), { role: 'manager', hasData: true });
  });
});
