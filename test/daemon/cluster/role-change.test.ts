import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { outdatedFolder, readKeptState } from '../../../daemon/cluster/disk-images.ts';
import { raftFolder, secretsPaths } from '../../../daemon/cluster/manager-role.ts';
import type { MembershipContext } from '../../../daemon/cluster/membership-context.ts';
import { checkRole } from '../../../daemon/cluster/role-change.ts';
import { createFirstIdentity, loadStoredIdentity } from '../../../daemon/identity/identity-file.ts';
import { newNodeSecrets, openNodeSecrets } from '../../../daemon/identity/node-secrets.ts';
import type { NodeRole } from '../../../lib/domain/objects.ts';
import { DAY_MS } from '../../../lib/text/units.ts';
import { createRootAuthority } from '../../../manager/ca/root-authority.ts';
import { createManagerKeys } from '../../../manager/raft/keys/manager-keys.ts';
import { createSerialQueue } from '../../../platform/slots.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { makeFolder } from '../../harness/folder.ts';

const UNLOCK_KEY = randomBytes(32);

/** Returns what the node is after one check, if the managers issue certificates with this role. */
async function afterCheck(test: TestContext, issued: NodeRole, isLeftBehind = false) {
  const dataRoot = makeFolder(test);
  const seams = { nowMs: Date.now(), random: systemRandom };
  const authority = await createRootAuthority(seams);
  const identity = await createFirstIdentity({
    ...seams,
    authority,
    clusterId: 'swarm',
    nodeId: 'h2',
    expiryMs: DAY_MS,
  });
  const secrets = newNodeSecrets(secretsPaths(dataRoot));
  await secrets.addKeys(UNLOCK_KEY);
  await mkdir(raftFolder(dataRoot));
  const active = {
    state: { role: 'manager', raftId: 2, outdatedRaftId: 2, storeAddress: '', managers: [] },
    manager: null,
    agent: { session: { node: () => ({ spec: { role: 'worker' }, isLeftBehind }) } },
    identities: { current: () => identity },
    renewal: { renewNow: async () => Object.assign(identity, { role: issued }) },
    secrets,
  };
  const context = {
    active,
    options: { dataRoot },
    clock: { schedule: () => () => undefined, nowMs: Date.now },
    log: () => undefined,
    cancelRoleCheck: () => undefined,
    runSerially: createSerialQueue(),
  } as unknown as MembershipContext;
  checkRole(context);
  await context.runSerially(async () => undefined);
  const names = await readdir(outdatedFolder(dataRoot)).catch(() => []);
  const kept = names.map((name) => join(outdatedFolder(dataRoot), name));
  return { role: active.state.role, hasData: existsSync(raftFolder(dataRoot)), kept };
}

describe('a demoted node whose manager does not run', () => {
  it('becomes a worker, and removes the data of the manager', async (test) => {
    assert.deepEqual(await afterCheck(test, 'worker'), { role: 'worker', hasData: false, kept: [] });
  });

  it('keeps the data until it gets the certificate of a worker', async (test) => {
    assert.deepEqual(await afterCheck(test, 'manager'), { role: 'manager', hasData: true, kept: [] });
  });

  it('sets the data aside, still locked, if the swarm was rescued without it', async (test) => {
    const { role, hasData, kept } = await afterCheck(test, 'worker', true);
    const [dataRoot = assert.fail('nothing was kept')] = kept;
    assert.deepEqual([role, hasData, existsSync(join(dataRoot, 'raft'))], ['worker', false, true]);
    const paths = { dataRoot, keyFile: join(dataRoot, 'log.key') };
    await assert.rejects(loadStoredIdentity(dataRoot, null), /is encrypted/);
    assert.equal((await openNodeSecrets(paths, true, null))?.kind, 'locked');
    assert.equal((await openNodeSecrets(paths, true, UNLOCK_KEY))?.kind, 'open');
  });
});

it('a node reports whether all states that it has set aside are locked', async (test) => {
  const dataRoot = makeFolder(test);
  assert.equal(await readKeptState(dataRoot), undefined);
  for (const [name, key] of Object.entries({ second: UNLOCK_KEY, first: null })) {
    await createManagerKeys(join(outdatedFolder(dataRoot), name, 'log.key'), key);
    assert.deepEqual(await readKeptState(dataRoot), { isLocked: key !== null });
  }
});
