import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { admit, guard, handlersOf, refusalOf } from '../../proto/gate.ts';
import * as generated from '../../proto/generated/services.ts';
import type { Caller } from '../../proto/messages.ts';
import type { Call, MethodTable } from '../../proto/method.ts';
import { ADMINISTRATOR, callBy, LOCAL_CALL, nodeCaller, tokenCaller } from '../samples/call.ts';

const TABLES: readonly MethodTable[] = Object.values(generated);
const shortName = (path: string): string => path.replace('/skep.v1.', '');
const ALL = TABLES.flatMap((table) => Object.values(table).map(({ path }) => shortName(path)));
const ofServices = (...services: readonly string[]) =>
  ALL.filter((name) => services.includes(name.split('/')[0] ?? ''));
const named = (service: string, methods: string) =>
  methods.split(/\s+/).map((method) => `${service}/${method}`);

/** Calls every method of every service, and returns those whose handler ran. All others must be refused. */
async function reachedBy(caller: Caller): Promise<readonly string[]> {
  const reached: string[] = [];
  for (const table of TABLES) {
    const guarded = guard(
      table,
      handlersOf(
        table,
        ({ path }) =>
          () =>
            void reached.push(shortName(path)),
      ),
    );
    for (const handler of Object.values(guarded)) {
      try {
        await (handler as (request: unknown, call: Call) => unknown)({}, callBy(caller));
      } catch (thrown) {
        assert.equal((thrown as { code: string }).code, 'PERMISSION_DENIED');
      }
    }
  }
  return reached.sort();
}

const FOR_ANYONE = ofServices('CertificateAuthority');
const FOR_VIEWERS = [
  ...named(
    'Control',
    `GetService ListRevisions GetRevision CheckSwarm ListAddresses ExplainTask GetTask GetNode NetworkUse ListClusterVolumes
    ListStacks ListStackLimits GetCertificate ListCertificates PlanRollBack ServiceConnections Events Logs
    ListServices ListTasks ListNodes ListNetworks GetNetwork ListFiles GetCluster Watch ListShares WhoAmI
    GetRootRotation GetFile ListProblems ListSilences RotateToken UpdateUser ListPastAlerts GetDeploy ListDeploys`,
  ),
  ...named('Holdings', 'NodeContainers NodeVolumes NodeNetworks NodeDisk NodeLoad ServiceHistory'),
  ...named('Containers', 'Inspect Stats List Top Logs'),
  ...named('Local', 'Info Events ListVolumes InspectVolume'),
  ...named('NodeNetworks', 'List Inspect'),
  ...named('Details', 'TasksOnNode GetRegistryRules'),
];
const FOR_DEPLOYERS = [
  ...FOR_VIEWERS,
  ...named(
    'Control',
    `PlanChange CreateService UpdateService RollBackService RebalanceService RunService SuspendService PromoteService
    AddSilence RemoveSilence AbortService RemoveService CreateNetwork RemoveNetwork CreateFile UpdateFile RemoveFile
    DeployStack PlanStack RemoveStack ReleasePath RollBackStack PlanStackRollback GetStackFile
    FollowRepository ListRepositories RemoveRepository SuspendRepository SyncRepository`,
  ),
  ...named('Details', 'InspectDistribution FindLocalImage'),
  ...named('Local', 'ListImages InspectImage RemoveImage'),
  ...named('Images', 'Build Tag CheckLogin'),
  ...named('Control', 'ClaimImage SnapshotVolume ListSnapshots RestoreSnapshot RemoveClusterVolume'),
  ...named('Control', 'BackUpVolume ListBackups ListStoredBackups RestoreBackup'),
  ...named('Audit', 'ReadAudit'),
];
const WITH_TERMINAL = named('Containers', 'Exec Diff StatPath CopyFrom CopyTo');
const FOR_OPERATORS = [
  ...FOR_DEPLOYERS,
  ...WITH_TERMINAL,
  ...named('Control', 'CreateClusterVolume MoveVolume ReplicateVolume UpdateNode RemoveNode'),
  ...named('Local', 'CreateVolume RemoveVolume PruneVolumes'),
  ...named('Holdings', 'CreateNodeVolume RemoveNodeVolume'),
  ...named('Control', 'LimitStack MoveAddress'),
];
const FOR_ADMINISTRATORS = ofServices(
  'Control',
  'Local',
  'Containers',
  'Images',
  'NodeNetworks',
  'Holdings',
  'Details',
  'Audit',
  'NodeAudit',
).filter((name) => !['Control/NoteTokenUse', 'Control/CreateLogin'].includes(name));
const FOR_WORKERS = [
  ...ofServices('Dispatcher', 'Heartbeats', 'ImageBroker', 'LogBroker', 'NetworkBroker', 'VolumeBroker'),
  ...['Tunnel/Listen', 'Tunnel/Serve', 'Managers/Leave'],
];

const user = (role: string) => ({ kind: 'user', name: 'ada', role, nodeId: 'm1' }) as Caller;
const ofKind = (kind: string) => ({ kind, name: 'a', nodeId: 'm1' }) as Caller;

describe('the gate', () => {
  for (const [title, caller, methods] of [
    ['a stranger', ofKind('stranger'), []],
    ['a caller of a later version', ofKind('robot'), []],
    ['a user with a later role', user('auditor'), []],
    ['a token without grants', tokenCaller(), []],
    ['a context without grants', { ...tokenCaller(), kind: 'context' }, []],
    ['a viewer of a stack', tokenCaller({ role: 'viewer', stack: 'shop' }), FOR_VIEWERS],
    [
      'a viewer with terminals',
      tokenCaller({ role: 'viewer', terminal: true }),
      [...FOR_VIEWERS, ...WITH_TERMINAL],
    ],
    ['a deployer', tokenCaller({ role: 'deployer' }), FOR_DEPLOYERS],
    [
      'an operator of a stack',
      tokenCaller({ role: 'operator', stack: 'shop' }),
      [...FOR_DEPLOYERS, ...WITH_TERMINAL],
    ],
    ['an admin', tokenCaller({ role: 'admin' }), FOR_ADMINISTRATORS],
    ['a user without a role', ofKind('user'), []],
    ['a node without a role', ofKind('node'), []],
    ['a webhook', ofKind('webhook'), ['Control/CheckRepository']],
    ['a viewer', user('viewer'), FOR_VIEWERS],
    ['an operator', user('operator'), [...FOR_VIEWERS, ...FOR_OPERATORS]],
    ['an administrator', ADMINISTRATOR, FOR_ADMINISTRATORS],
    ['a context', ofKind('context'), FOR_ADMINISTRATORS],
    ['a repository', ofKind('repository'), FOR_ADMINISTRATORS],
    ['a worker', nodeCaller('w1'), FOR_WORKERS],
    ['a manager', nodeCaller('m1', 'manager'), ALL],
  ] as const) {
    it(`lets ${title} reach only its methods`, async () => {
      assert.deepEqual(await reachedBy(caller), [...new Set([...FOR_ANYONE, ...methods])].sort());
    });
  }

  it('lets viewers change nothing but their own token or password', () => {
    const changing = TABLES.flatMap(Object.values).filter(
      ({ rule }) => rule.permission === 'view' && rule.changesState,
    );
    assert.deepEqual(changing, [generated.controlMethods.rotateToken, generated.controlMethods.updateUser]);
  });

  const table = { removeService: generated.controlMethods.removeService };
  const guarded = guard(table, { removeService: () => assert.fail('the handler ran') });

  it('says who was refused, and what is missing', async () => {
    await assert.rejects(guarded.removeService({ reference: 'web' }, callBy(user('viewer'))), {
      message: 'user ada may not remove services: that needs the role deployer',
      help: 'skep whoami shows your rights; an admin adds one with skep grant add',
    });
  });

  it('names no method in a refusal', () => {
    for (const method of TABLES.flatMap(Object.values))
      assert.doesNotMatch(refusalOf(user('viewer'), method).message, /[A-Z]|may not call/);
  });

  it('runs no handler for a caller that its entrance cannot identify', async () => {
    const served = admit(table, guarded, () => {
      throw new Error('unknown');
    });
    await assert.rejects(served.removeService({ reference: 'web' }, LOCAL_CALL), /unknown/);
  });
});
