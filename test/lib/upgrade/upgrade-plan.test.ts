import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Node } from '../../../lib/domain/objects.ts';
import { planUpgrade, type UpgradeFacts } from '../../../lib/upgrade/upgrade-plan.ts';
import { sampleNode, sampleService, sampleTask } from '../../cli/sample-objects.ts';
import { nodeDescription } from '../../samples/node.ts';

const target = { name: '0.2.0', logFormat: 4 };

function nodeOf(
  name: string,
  version: string,
  logFormat: number,
  leader?: boolean,
  isReachable = true,
): Node {
  const node = sampleNode(name, name, leader, isReachable ? 'reachable' : 'unreachable');
  return { ...node, description: nodeDescription(name, { engineVersion: version, logFormat }) };
}
const old = (name: string, leader?: boolean, isReachable?: boolean) =>
  nodeOf(name, '0.1.0', 0, leader, isReachable);

function withFullDisk(node: Node): Node {
  const fullDisk = { percent: 95, sinceMs: 0 };
  return { ...node, description: nodeDescription(node.id, { ...node.description, fullDisk }) };
}

function planOf(nodes: readonly Node[], facts: Partial<UpgradeFacts> = {}) {
  const { isDone, steps, findings } = planUpgrade({
    ...{ target, nodes, services: [], tasks: [], volumes: [], heartbeatPeriodMs: 10_000, managersVote: true },
    replaceAfterMs: 15_000,
    ...facts,
  });
  const found = (subject: string) => findings.find((finding) => finding.subject === subject);
  return { isDone, steps: steps.map(({ node }) => node), findings, found };
}
const three = [old('h2', true), old('h1', false), old('h3', false)];

describe('planUpgrade', () => {
  it('starts with workers in the order of their names, then managers, and the leader last', () => {
    const plan = planOf([...three, old('w10'), old('w9')]);
    assert.deepEqual(plan.steps, ['w9', 'w10', 'h1', 'h3', 'h2']);
    assert.ok(plan.findings.every(({ state }) => state === 'fine'));
  });

  it('skips nodes with the new version, or plans the next upgrade if all have it', () => {
    const partial = planOf([old('h1', true), nodeOf('h2', '0.2.0', 4)]);
    assert.deepEqual([partial.isDone, partial.steps], [false, ['h1']]);
    const done = planOf([nodeOf('h1', '0.2.0', 4, true), nodeOf('h2', '0.2.0', 4)]);
    assert.deepEqual([done.isDone, done.steps], [true, ['h2', 'h1']]);
  });

  it('distinguishes builds of the same version by their log format, unless the leader does not know it', () => {
    const known = planOf([nodeOf('h1', '0.2.0', 4, true), nodeOf('h2', '0.2.0', 0)]);
    assert.deepEqual([known.steps, known.found('version')], [['h2'], undefined]);
    const unknown = planOf([nodeOf('h1', '0.2.0', 0, true), nodeOf('h2', '0.2.0', 0)]);
    assert.deepEqual([unknown.steps, unknown.found('version')?.state], [['h2', 'h1'], 'worse']);
  });

  it('warns of labels that only the new managers follow', () => {
    const label = ['swarm.cronjob.enable=true', 'swarm.cronjob.schedule=0 3 * * *'];
    const traefik = [
      'traefik.enable=true',
      'traefik.http.routers.site.rule=Host(`shop.example.com`)',
      'traefik.http.services.site.loadbalancer.server.port=80',
    ];
    const services = [
      sampleService({ name: 'job', replicas: '0', label }),
      sampleService({ name: 'site', label: traefik }),
    ];
    const { found } = planOf(three, { services });
    assert.match(found('schedules')?.text ?? '', /swarm-cronjob and starts job$/);
    assert.match(found('domains')?.text ?? '', /Traefik and serves site on ports 80 and 443/);
    const later = planOf([nodeOf('h1', '0.3.0', 7, true)], { services });
    assert.equal(later.found('schedules'), undefined);
    assert.match(later.found('domains')?.text ?? '', /plain HTTP is redirected to HTTPS .*: site$/);
    const hidden = [sampleService({ name: 'hidden', label: traefik.slice(1) })];
    const refused = planOf([nodeOf('h1', '0.3.0', 7, true)], { services: hidden }).found('domains');
    assert.match(refused?.text ?? '', /are not served: hidden$/);
    assert.equal(planOf([nodeOf('h1', '0.4.0', 8, true)], { services }).found('domains'), undefined);
  });

  it('fails if a node has a later version than the target', () => {
    const plan = planOf([nodeOf('h1', '0.3.0', 5, true), old('h2')]);
    assert.deepEqual(plan.steps, ['h2']);
    assert.equal(plan.found('version')?.state, 'fails');
  });

  it('lists interrupted services if a short restart counts as a failure', () => {
    const database = sampleService({ name: 'database' }, { id: 'database' });
    const web = sampleService({ name: 'web', replicas: '2' }, { id: 'web' });
    const tasks = [
      sampleTask(database, 1, { nodeId: 'h1' }),
      sampleTask(web, 1, { nodeId: 'h1' }),
      sampleTask(web, 2, { nodeId: 'h2' }),
    ];
    const facts = { services: [database, web], tasks, heartbeatPeriodMs: 1_000 };
    const risk = planOf(three, facts).found('restarts');
    assert.equal(risk?.state, 'worse');
    assert.match(risk?.text ?? '', /a node counts as down when its daemon is away for 3s, and its tasks/);
    assert.match(risk?.remedy ?? '', /--dispatcher-heartbeat 10s, .* --dispatcher-heartbeat 1s$/);
    assert.equal(planOf(three, { ...facts, heartbeatPeriodMs: 10_000 }).found('restarts')?.state, 'fine');
  });

  it('names the setting of the swarm once all managers know it', () => {
    const nodes = [nodeOf('h1', '0.4.0', 8, true), old('w1')];
    const risk = (replaceAfterMs: number) =>
      planOf(nodes, { heartbeatPeriodMs: 1_000, replaceAfterMs }).found('restarts');
    assert.match(risk(15_000)?.text ?? '', /away for 15s/);
    assert.equal(risk(60_000)?.state, 'fine');
  });

  const quorums: readonly (readonly [string, readonly Node[], string | undefined, boolean?])[] = [
    ['one manager', [old('h1', true), old('h2')], 'worse'],
    ['two managers', [old('h1', true), old('h2', false)], 'worse'],
    ['three managers', three, 'fine'],
    [
      'three managers, one unreachable',
      [old('h1', true), old('h2', false), old('h3', false, false)],
      'fails',
    ],
    [
      'three managers, one with a full disk',
      [old('h1', true), old('h2', false), withFullDisk(old('h3', false))],
      'fails',
    ],
    ['one manager with etcd', [old('h1', true)], undefined, false],
    ['outdated workers only', [nodeOf('h1', '0.2.0', 4, true), old('h2')], undefined],
  ];
  for (const [what, nodes, state, managersVote = true] of quorums) {
    it(`reports ${state ?? 'nothing'} about the managers with ${what}`, () => {
      assert.equal(planOf(nodes, { managersVote }).found('managers')?.state, state);
    });
  }
});
