import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { after, before, describe, it } from 'node:test';
import type { ChannelCredentials } from '@grpc/grpc-js';
import { type ClusterPort, createClusterPort } from '../../../daemon/cluster/cluster-port.ts';
import { channelCredentials, joiningCredentials } from '../../../daemon/identity/channel-credentials.ts';
import { createIdentityHolder } from '../../../daemon/identity/node-identity.ts';
import { SkepError } from '../../../lib/errors.ts';
import { createCallAuthorizer } from '../../../manager/ca/authorize-call.ts';
import { clusterHandlers } from '../../../manager/calls/cluster-handlers.ts';
import { callerHeaders, identifyOnClusterPort } from '../../../manager/calls/identify.ts';
import type { ToLeader } from '../../../manager/calls/to-leader.ts';
import { systemClock, systemRandom } from '../../../platform/system-clock.ts';
import type { Caller } from '../../../proto/messages.ts';
import type { CallSettings, Method } from '../../../proto/method.ts';
import { connect } from '../../../proto/rpc.ts';
import * as services from '../../../proto/services.ts';
import { tunnelAgentMethods, tunnelMethods } from '../../../proto/tunnel-services.ts';
import { nodeObject, put } from '../../manager/dispatcher/cluster-fixture.ts';
import { ADMINISTRATOR } from '../../samples/call.ts';
import { NO_RECORDER } from '../../samples/recorder.ts';
import { identityOf, startClusterPort } from '../identity/cluster-port.ts';

const { controlMethods } = services;
const METHODS: readonly Method[] = [
  controlMethods,
  services.dispatcherMethods,
  services.imageBrokerMethods,
  services.logBrokerMethods,
  services.managersMethods,
  services.networkBrokerMethods,
  services.volumeBrokerMethods,
  tunnelAgentMethods,
  tunnelMethods,
].flatMap((table) => Object.values<Method>(table));

/** Every handler ends with this code, because it needs the leader or the control API. */
const REACHED = 'UNIMPLEMENTED';

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}

describe('the cluster port', () => {
  let swarm: Awaited<ReturnType<typeof startClusterPort>>;
  let port: ClusterPort;
  let address: string;
  let ofWorker: ChannelCredentials;
  const callers: Caller[] = [];

  before(async () => {
    swarm = await startClusterPort();
    const { store, identities, record } = swarm;
    await put(store, nodeObject('w1'));
    // The certificate says "manager", as after a demotion.
    ofWorker = channelCredentials(createIdentityHolder(await identityOf(swarm, { nodeId: 'w1' })));
    const reached = (): never => {
      throw new SkepError(REACHED, 'a handler ran');
    };
    const seams = { clock: systemClock, random: systemRandom, log: record.log };
    port = createClusterPort({
      recorder: NO_RECORDER,
      handlers: clusterHandlers({
        ...{ store, readBarrier: async () => undefined, ...seams },
        relay: { canRelay: () => false, relayed: (_table, local) => local, close: () => undefined },
        toLeader: new Proxy({}, { get: () => reached }) as ToLeader,
        answerControl: async (_name, _request, { caller }) => {
          callers.push(caller);
          return reached();
        },
      }),
      identify: identifyOnClusterPort(createCallAuthorizer({ store, nowMs: Date.now, log: record.log })),
      caughtUp: async () => undefined,
      identities,
    });
    const free = await freePort();
    await port.listen({ host: '127.0.0.1', port: free });
    address = `127.0.0.1:${free}`;
  });
  after(() => {
    port?.close();
    swarm?.close();
  });

  /** Calls the methods with empty requests, and returns the code of each error. */
  async function codesOf(
    methods: readonly Method[],
    credentials: ChannelCredentials,
    settings: CallSettings = {},
  ) {
    const { call, close } = connect(
      Object.fromEntries(methods.map((one) => [one.path, one])),
      address,
      credentials,
    );
    const codes: string[] = [];
    for (const { path, kind, request } of methods) {
      const input =
        kind === 'clientStream' || kind === 'bidi'
          ? (async function* () {})()
          : request.decode(new Uint8Array());
      const outcome = (call[path] as (input: unknown, settings: CallSettings) => unknown)(input, settings);
      const first = kind === 'serverStream' || kind === 'bidi' ? (outcome as AsyncGenerator).next() : outcome;
      codes.push(
        `${path} ${await Promise.resolve(first).then(
          () => 'answered',
          ({ code }) => code,
        )}`,
      );
    }
    close();
    return codes;
  }
  const forUser = (caller: Caller): CallSettings => ({ headers: callerHeaders({ caller }) });

  it('refuses all methods without a certificate, even if the call names an administrator', async () => {
    const credentials = joiningCredentials(swarm.authority.certificatePem);
    const expected = METHODS.map(({ path }) => `${path} UNAUTHENTICATED`);
    assert.deepEqual(await codesOf(METHODS, credentials, forUser(ADMINISTRATOR)), expected);
  });

  it('lets a worker call only the methods for nodes, even if it names an administrator', async () => {
    const expected = METHODS.map(
      ({ path, rule }) => `${path} ${rule.permission === 'node' ? REACHED : 'PERMISSION_DENIED'}`,
    );
    assert.deepEqual(await codesOf(METHODS, ofWorker, forUser(ADMINISTRATOR)), expected);
  });

  it('takes the caller that a manager names, with the permissions of that caller', async () => {
    const viewer: Caller = { kind: 'user', name: 'Zoë', role: 'viewer', nodeId: swarm.managerId };
    const methods = [controlMethods.listClusterVolumes, controlMethods.removeService];
    callers.length = 0;
    assert.deepEqual(await codesOf(methods, channelCredentials(swarm.identities), forUser(viewer)), [
      `/skep.v1.Control/ListClusterVolumes ${REACHED}`,
      '/skep.v1.Control/RemoveService PERMISSION_DENIED',
    ]);
    assert.deepEqual(callers, [viewer]);
  });

  it('counts a call without a caller as that of the manager, and refuses an unreadable caller', async () => {
    const [credentials, { managerId }] = [channelCredentials(swarm.identities), swarm];
    const methods = [controlMethods.removeService];
    callers.length = 0;
    await codesOf(methods, credentials);
    assert.deepEqual(callers, [{ kind: 'node', name: managerId, role: 'manager', nodeId: managerId }]);
    for (const header of ['', '/w==']) {
      assert.match(
        (await codesOf(methods, credentials, { headers: { 'skep-caller': header } })).join(),
        /PERMISSION_DENIED|UNAUTHENTICATED/,
      );
    }
    assert.equal(callers.length, 1);
  });

  it('answers no call on an open connection once it is closed', async (t) => {
    const { call, close } = connect(controlMethods, address, channelCredentials(swarm.identities));
    t.after(close);
    await assert.rejects(call.listNodes({}, forUser(ADMINISTRATOR)), { code: REACHED });
    port.close();
    await assert.rejects(call.listNodes({}, forUser(ADMINISTRATOR)), { code: 'UNAVAILABLE' });
  });
});
