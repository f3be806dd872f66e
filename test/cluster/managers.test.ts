import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { Node } from '../../lib/domain/objects.ts';
import { gatewayAddress, hostAddress } from '../../playground/core/names.ts';
import { execInHost, killDaemon, pauseHost, releaseDaemon, resumeHost } from '../../playground/playground.ts';
import {
  ask,
  awaitUp,
  bringUp,
  containersOf,
  createWeb,
  eventually,
  formatContainer,
  requireSkep,
  skep,
  skip,
  type TestCluster,
} from './test-cluster.ts';

const MANAGERS = ['h1', 'h2', 'h3'];
const WORKER = 'h4';

function roleOf({ spec, manager }: Node): string {
  if (manager === undefined) return spec.role;
  return manager.leader ? 'leader' : manager.reachability;
}

describe('a swarm of three managers and a worker', { skip }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('managers', { managers: 3, workers: 1 });
    // A longer heartbeat prevents the managers from replacing tasks while a daemon is stopped.
    await requireSkep(cluster, 'h1', 'swarm', 'update', '--dispatcher-heartbeat', '20s');
  });

  after(() => cluster?.close());

  /** Returns the role of each host, according to one of them. */
  async function rolesFrom(host: string): Promise<Readonly<Record<string, string>>> {
    const { nodes } = await ask(cluster, (call) => call.listNodes({}), host);
    return Object.fromEntries(nodes.map((node) => [node.description?.hostname, roleOf(node)]));
  }

  async function awaitRoles(by: string, wanted: Readonly<Record<string, string>>): Promise<void> {
    await eventually(`roles according to ${by}: ${JSON.stringify(wanted)}`, async () => {
      const roles = await rolesFrom(by);
      return Object.entries(wanted).every(([host, role]) => roles[host] === role)
        ? ''
        : JSON.stringify(roles);
    });
  }

  async function leader(): Promise<string> {
    let found: string | undefined;
    await eventually('a leader', async () => {
      for (const host of MANAGERS) {
        const roles = await rolesFrom(host).catch(() => ({}));
        found = Object.entries(roles).find(([, role]) => role === 'leader')?.[0];
        if (found !== undefined) return '';
      }
      return 'nobody leads';
    });
    return found ?? '';
  }

  const others = (host: string) => MANAGERS.filter((other) => other !== host);

  it('responds equally on all managers', async () => {
    const running = await createWeb(cluster, 4, 'h3');
    assert.equal(new Set(running.map(({ nodeId }) => nodeId)).size, 4);
    const seen = await Promise.all(
      MANAGERS.map((host) => requireSkep(cluster, host, 'service', 'ps', '-q', 'web')),
    );
    assert.equal(new Set(seen).size, 1);
    const refused = await skep(cluster, WORKER, 'service', 'ls');
    assert.equal(refused.exitCode, 1);
    assert.match(refused.stderr, /not a swarm manager/);
  });

  it('shows a write on other managers as soon as it is acknowledged', async () => {
    for (let label = 1; label <= 20; label++) {
      const [writer = 'h1', reader = 'h2'] = [MANAGERS[label % 3], MANAGERS[(label + 1) % 3]];
      await ask(
        cluster,
        async (call) => {
          const { version, spec } = await call.getService({ reference: 'web' });
          const next = { ...spec, labels: { label: String(label) } };
          await call.updateService({ reference: 'web', version, spec: next, rollback: false });
        },
        writer,
      );
      const { spec } = await ask(cluster, (call) => call.getService({ reference: 'web' }), reader);
      assert.equal(spec.labels.label, String(label));
    }
  });

  it('keeps working and keeps its containers when the leader is killed', async () => {
    const first = await leader();
    const [witness = 'h2'] = others(first);
    const containers = (await containersOf(cluster)).map(formatContainer).sort();
    assert.equal(containers.length, 4);
    await killDaemon(cluster.name, first, { hold: true });
    await requireSkep(cluster, witness, 'network', 'create', 'after-kill');
    await eventually('the manager is shown as unreachable', async () => {
      const roles = await rolesFrom(witness);
      return roles[first] === 'unreachable' ? '' : JSON.stringify(roles);
    });
    await releaseDaemon(cluster.name, first);
    await awaitRoles(witness, { [first]: 'reachable' });
    await awaitUp(cluster, 'web', 4);
    assert.deepEqual((await containersOf(cluster)).map(formatContainer).sort(), containers);
    assert.match(await requireSkep(cluster, first, 'network', 'ls'), /after-kill/);
  });

  it('stops following logs through a leader that has frozen', async () => {
    const first = await leader();
    const [witness = 'h2'] = others(first);
    const create = `service create -d --name once --mode replicated-job --constraint node.hostname==${WORKER}`;
    await requireSkep(cluster, witness, ...create.split(' '), 'hello-web:1', 'echo', 'a line');
    const { id } = await ask(cluster, (call) => call.getService({ reference: 'once' }), witness);
    const request = { selector: { serviceIds: [id], taskIds: [] }, options: { follow: true, tail: -1 } };
    let frozen: Promise<void> | undefined;
    const following = ask(
      cluster,
      async (call) => {
        for await (const _ of call.logs(request, { signal: AbortSignal.timeout(120_000) })) {
          frozen ??= pauseHost(cluster.name, first);
          await frozen;
        }
      },
      witness,
    );
    await assert
      .rejects(following, { message: 'the leader was lost during this command' })
      .finally(() => resumeHost(cluster.name, first));
    await awaitRoles(witness, { [first]: 'reachable' });
    await requireSkep(cluster, witness, 'service', 'rm', 'once');
  });

  it('completes a rotation of the root certificate despite the loss of the leader', async () => {
    const first = await leader();
    const [witness = 'h2'] = others(first);
    const root = await requireSkep(cluster, witness, 'swarm', 'ca');
    const containers = (await containersOf(cluster)).map(formatContainer).sort();
    await requireSkep(cluster, witness, 'swarm', 'ca', '--rotate', '--detach');
    await killDaemon(cluster.name, first, { hold: true });
    await releaseDaemon(cluster.name, first);
    await eventually('another root', async () => {
      const { stdout, stderr } = await skep(cluster, witness, 'swarm', 'ca');
      return stdout !== root && stderr === '' ? '' : stderr;
    });
    for (const host of MANAGERS) await requireSkep(cluster, host, 'network', 'create', `by-${host}`);
    await awaitUp(cluster, 'web', 4);
    assert.deepEqual((await containersOf(cluster)).map(formatContainer).sort(), containers);
  });

  it('can demote its leader, which first hands over', async () => {
    const first = await leader();
    const [witness = 'h2', third = 'h3'] = others(first);
    await requireSkep(cluster, witness, 'node', 'demote', first);
    await awaitRoles(witness, { [first]: 'worker' });
    assert.equal((await rolesFrom(witness))[WORKER], 'worker');
    await eventually('the demoted node answers as a worker', async () => {
      const { exitCode, stderr } = await skep(cluster, first, 'node', 'ls');
      return exitCode === 1 && /not a swarm manager/.test(stderr) ? '' : stderr;
    });
    const refused = await killAndDemote(third, witness);
    assert.match(refused, /quorum|majority/);
    await requireSkep(cluster, witness, 'node', 'promote', first);
    await awaitRoles(witness, { [first]: 'reachable' });
    await eventually('all three managers can vote', async () => {
      const info = await requireSkep(cluster, witness, 'info');
      return (info.match(/\(voter/g) ?? []).length === 3 ? '' : info;
    });
  });

  it('takes back a manager that was demoted and promoted while it was down', async () => {
    const witness = await leader();
    const [away = 'h2'] = others(witness);
    await killDaemon(cluster.name, away, { hold: true });
    await requireSkep(cluster, witness, 'node', 'demote', away);
    await awaitRoles(witness, { [away]: 'worker' });
    await requireSkep(cluster, witness, 'node', 'promote', away);
    await releaseDaemon(cluster.name, away);
    await awaitRoles(witness, { [away]: 'reachable' });
    await eventually('all three managers can vote', async () => {
      const { stdout } = await skep(cluster, away, 'info');
      return (stdout.match(/\(voter/g) ?? []).length === 3 ? '' : stdout;
    });
  });

  /** Demotes one of two managers while the other is down, which must fail because there is no quorum. */
  async function killAndDemote(broken: string, by: string): Promise<string> {
    await killDaemon(cluster.name, broken, { hold: true });
    const { exitCode, stderr } = await skep(cluster, by, 'node', 'demote', by);
    assert.equal(exitCode, 1);
    await releaseDaemon(cluster.name, broken);
    await awaitRoles(by, { [broken]: 'reachable' }).catch(() => awaitRoles(by, { [broken]: 'leader' }));
    return stderr;
  }

  it('explains a lost quorum, and works again after the managers return', async () => {
    const [up = 'h1', ...down] = MANAGERS;
    const containers = (await containersOf(cluster)).map(formatContainer).sort();
    await Promise.all(down.map((host) => killDaemon(cluster.name, host, { hold: true })));
    const { exitCode, stderr } = await skep(cluster, up, 'network', 'create', 'never');
    assert.equal(exitCode, 1);
    assert.match(
      stderr,
      /no leader.*2 of its 3 managers|unknown whether the change was made|may or may not have been made/,
    );
    assert.equal(stderr.trim().split('\n').length, 1);
    assert.match(await requireSkep(cluster, up, 'info'), /Is Manager: true/);
    await Promise.all(down.map((host) => releaseDaemon(cluster.name, host)));
    await requireSkep(cluster, up, 'network', 'create', 'again');
    await awaitUp(cluster, 'web', 4);
    assert.deepEqual((await containersOf(cluster)).map(formatContainer).sort(), containers);
  });

  it('accepts a manager whose address changed while it was down, and changed back', async () => {
    const host = 'h3';
    const [witness = 'h1'] = others(host);
    const first = hostAddress(cluster.state.subnet, host);
    const second = first.replace(/\d+$/, '93');
    for (const [old, fresh] of [
      [first, second],
      [second, first],
    ]) {
      await killDaemon(cluster.name, host, { hold: true });
      for (const words of [
        ['addr', 'del', `${old}/24`, 'dev', 'eth0'],
        ['addr', 'add', `${fresh}/24`, 'dev', 'eth0'],
        ['route', 'add', 'default', 'via', gatewayAddress(cluster.state.subnet)],
      ]) {
        const { exitCode, stderr } = await execInHost(cluster.name, host, ['ip', ...words]);
        assert.equal(exitCode, 0, stderr);
      }
      await releaseDaemon(cluster.name, host);
      await eventually('the new address', async () => {
        const info = await requireSkep(cluster, witness, 'info');
        return info.includes(`${fresh}:2378`) && info.includes(`${fresh}:2377`) ? '' : info;
      });
      await awaitRoles(witness, { [host]: 'reachable' }).catch(() =>
        awaitRoles(witness, { [host]: 'leader' }),
      );
      await requireSkep(cluster, host, 'network', 'create', `from-${fresh?.replaceAll('.', '-')}`);
    }
  });

  it('keeps working with two managers after the third leaves with --force', async () => {
    const refused = await skep(cluster, 'h3', 'swarm', 'leave');
    assert.equal(refused.exitCode, 1);
    assert.match(refused.stderr, /one of 3 managers/);
    await requireSkep(cluster, 'h3', 'swarm', 'leave', '--force');
    await awaitRoles('h1', { h3: 'worker' });
    await requireSkep(cluster, 'h2', 'network', 'create', 'by-two');
    await eventually('two votes', async () => {
      const info = await requireSkep(cluster, await leader(), 'info');
      return (info.match(/\(voter/g) ?? []).length === 2 ? '' : info;
    });
  });
});
