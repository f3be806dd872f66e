import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { planSupply } from '../../../agent/images/supply/core/supply-plan.ts';
import type { DockerService } from '../../../cli/migrate/core/docker-objects.ts';
import { verdictOf } from '../../../cli/migrate/core/notes.ts';
import {
  type Surroundings,
  translateFile,
  translateService,
} from '../../../cli/migrate/core/translate-service.ts';
import { serviceSpecJson } from '../../../docker-api/service-spec.ts';
import { asWritten } from '../../../docker-api/swarm/written-form.ts';
import { scheduleOf } from '../../../lib/schedules/schedule.ts';
import { unmetDependency } from '../../../lib/services/dependencies.ts';
import { wantsNoTasks } from '../../../lib/services/service-mode.ts';
import { withConstraints, withContainer } from '../../../lib/specification/kept-parts.ts';
import { IMAGE_LABEL, STACK_LABEL } from '../../../lib/text/labels.ts';
import { CONTROLLERS } from '../../../manager/control-loop.ts';
import { counter, NOW_MS } from '../../manager/api/cluster-samples.ts';
import { DIGEST, IMAGE_ID, moveStack, PLAIN, requestOfFile } from './moved-stack.ts';

const IN_STACK = { [STACK_LABEL]: 's' };
const NEW_DIGEST = `sha256:${'3'.repeat(64)}`;
const NETWORK = { Id: 's_default', Name: 's_default', Driver: 'overlay', Scope: 'swarm', Labels: IN_STACK };

type Parts = Partial<Record<'container' | 'task' | 'spec' | 'labels' | 'endpoint', object>>;

function app({ container, task, spec, labels, endpoint = {} }: Parts = {}): DockerService {
  const Networks = [{ Target: NETWORK.Id, Aliases: ['app'] }];
  const TaskTemplate = {
    ContainerSpec: { Image: `app:1@${DIGEST}`, Labels: IN_STACK, ...container },
    Networks,
    ...task,
  };
  const Labels = { ...IN_STACK, [IMAGE_LABEL]: 'app:1', ...labels };
  const Spec = { Name: 's_app', Labels, Mode: { Replicated: { Replicas: 1 } }, TaskTemplate, ...spec };
  return { ID: 'id', Version: { Index: 1 }, Spec, Endpoint: endpoint };
}

function fileWith(keys: object = {}, others: object = {}) {
  const text = JSON.stringify({
    services: { app: { image: 'app:1', ...keys }, ...others },
    volumes: { own: {} },
  });
  const request = { files: ['s.yml'], folder: '/s', home: '/', environment: {} };
  return (
    requestOfFile({ request, read: (path) => (path === '/s/s.yml' ? Buffer.from(text) : null) }) ??
    assert.fail(text)
  );
}

async function move(parts: Parts, around: Partial<Surroundings> = {}) {
  const skep = await moveStack({ services: [app(parts)], networks: [NETWORK], tasks: [], files: [] }, around);
  const spec = () => skep.stored('s_app').spec;
  const context = { nowMs: NOW_MS, newId: counter('new') };
  return {
    ...skep,
    spec,
    async assertUnchangedBy(keys: object) {
      const before = spec();
      assert.deepEqual(await skep.deploy(fileWith(keys), DIGEST), []);
      assert.deepEqual(await skep.deploy(fileWith(keys)), []);
      await skep.updateWithDocker(app(parts).Spec);
      assert.deepEqual(spec(), before);
    },
    async countTasks() {
      for (const { decide } of [...CONTROLLERS, ...CONTROLLERS, ...CONTROLLERS]) {
        context.nowMs += 1_000;
        await skep.store.update((view) => decide(view, context).changes);
      }
      return skep.store.view().tasks.size;
    },
  };
}

describe('an adapted service', () => {
  const PARTS = {
    container: {
      Env: ['A1=x', 'A=y'],
      Mounts: [
        { Type: 'bind', Source: '/var/run/docker.sock', Target: '/sock' },
        { Type: 'volume', Target: '/cache' },
      ],
      Healthcheck: { Test: ['CMD', 'check'] },
    },
    task: {
      Placement: { Constraints: ['node.id == old'] },
      Networks: [{ Target: NETWORK.Id, Aliases: ['app', 'app'] }],
    },
    spec: { EndpointSpec: { Ports: [{ TargetPort: 80 }] } },
    endpoint: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 30_007 }] },
  };
  const AROUND = {
    nodes: [{ from: { id: 'old', hostname: 'a' }, to: { id: 'w1', hostname: 'w1' } }],
    addedMounts: [
      { source: 's_data', target: '/my data' },
      { source: 's_cache', target: '/cache' },
    ],
    addedConstraints: ['node.hostname==w1'],
    imageHealth: { Test: ['CMD', 'other'], Retries: 9 },
  };
  const KEYS = {
    environment: ['A=y', 'A1=x'],
    volumes: ['/cache', '/var/run/docker.sock:/sock'],
    healthcheck: { test: ['CMD', 'check'] },
    ports: ['80'],
    deploy: { placement: { constraints: ['node.id == old'] } },
  };
  const summaryOf = ({ spec }: Awaited<ReturnType<typeof move>>) => {
    const { task, endpoint } = spec();
    const sources = task.container.mounts.map((mount) => ('source' in mount ? mount.source : '')).sort();
    return [
      ...sources,
      ...task.placement.constraints,
      endpoint.ports[0]?.publishedPort,
      task.container.health?.retries,
    ].join(' ');
  };

  it('stays as it is, also in a new version', async () => {
    const skep = await move(PARTS, AROUND);
    await skep.assertUnchangedBy(KEYS);
    await skep.deploy(fileWith({ ...KEYS, image: 'app:2' }), NEW_DIGEST);
    assert.equal(
      summaryOf(skep),
      '/run/skep/docker.sock s_cache s_data node.id==w1 node.hostname==w1 30007 9',
    );
  });

  it('follows a file that says something else', async () => {
    const skep = await move(PARTS, AROUND);
    const deploy = { placement: { constraints: ['node.hostname==w2'] } };
    await skep.deploy(
      fileWith({ volumes: ['own:/my data'], ports: ['8080:80'], healthcheck: { test: 'true' }, deploy }),
    );
    assert.equal(summaryOf(skep), 's_cache s_own node.hostname==w2 8080 3');
    assert.deepEqual(
      Object.keys(skep.spec().labels).filter((key) => key.startsWith('skep.')),
      ['skep.keep.mount./cache'],
    );
  });

  it("shows its mounts to Docker's client, which can remove them", async () => {
    const skep = await move({}, AROUND);
    await skep.assertUnchangedBy({});
    await skep.updateWithDocker(
      asWritten(serviceSpecJson(skep.spec()), skep.stored('s_app').writtenForm, false),
    );
    assert.match(summaryOf(skep), /^s_cache s_data node.hostname==w1/);
    await skep.updateWithDocker(
      serviceSpecJson(withConstraints(withContainer(skep.spec(), { mounts: [] }), [])),
    );
    await skep.assertUnchangedBy({});
    assert.equal(summaryOf(skep).trim(), '');
  });

  it('follows its file after the label is removed', async () => {
    const skep = await move({}, AROUND);
    const { 'skep.keep.mount./cache': _removed, ...labels } = skep.spec().labels;
    await skep.updateWithDocker(serviceSpecJson({ ...skep.spec(), labels }));
    await skep.deploy(fileWith());
    assert.match(summaryOf(skep), /^s_data node/);
  });

  it('keeps a port private that its file does not restrict', async () => {
    const spec = { EndpointSpec: { Ports: [{ TargetPort: 5432, PublishedPort: 5432 }] } };
    const labels = { 'skep.port.5432': 'allow=10.0.0.0/8' };
    const skep = await move({ spec, labels });
    const clientsAfter = async (keys: object) => {
      await skep.deploy(fileWith(keys));
      return skep.spec().endpoint.ports[0]?.access?.clients;
    };
    assert.deepEqual(await skep.deploy(fileWith({ ports: ['5432:5432'], deploy: { labels } })), []);
    await skep.assertUnchangedBy({ ports: ['5432:5432'] });
    assert.deepEqual(await clientsAfter({ ports: ['5433:5432'] }), ['10.0.0.0/8']);
    assert.equal(
      await clientsAfter({ ports: ['5433:5432'], deploy: { labels: { 'skep.port.5433': 'public' } } }),
      undefined,
    );
  });

  it('gets the test of its image for its own intervals', async () => {
    const skep = await move({ container: { Healthcheck: { Retries: 2 } } }, AROUND);
    await skep.assertUnchangedBy({ healthcheck: { retries: 2 } });
    const { test, retries } = skep.spec().task.container.health ?? {};
    assert.deepEqual([test, retries, skep.notes], [['CMD', 'other'], 2, []]);
  });
});

describe('the loaded copy of an image', () => {
  it('runs until the registry has another digest', async () => {
    const skep = await move({});
    await skep.assertUnchangedBy({});
    assert.equal(skep.spec().task.container.imageId, IMAGE_ID);
    await skep.deploy(fileWith(), NEW_DIGEST);
    const { image, imageId } = skep.spec().task.container;
    assert.deepEqual([image, imageId], [`app:1@${NEW_DIGEST}`, undefined]);
  });

  it('gets no name on the nodes that copy it', () => {
    const steps = planSupply(
      { reference: `app:1@${DIGEST}`, imageId: IMAGE_ID, policy: 'pinned', taskId: '' },
      [],
    );
    assert.deepEqual(steps, [{ kind: 'nodes', digest: IMAGE_ID, name: '' }]);
  });
});

const MODES = {
  replicated: 'Replicated',
  global: 'Global',
  'replicated-job': 'ReplicatedJob',
  'global-job': 'GlobalJob',
};
const ONCE = { RestartPolicy: { Condition: 'none' } };

for (const [mode, field] of Object.entries(MODES)) {
  describe(`a finished service in the mode ${mode}`, () => {
    const parts = { spec: { Mode: { [field]: {} } }, task: ONCE };
    const keys = { deploy: { mode, restart_policy: { condition: 'none' } } };

    it('is deployed without running, and holds back no other', async () => {
      const skep = await move(parts, { isFinished: true });
      assert.equal(await skep.countTasks(), 0);
      assert.deepEqual(
        [...skep.store.view().deploys.values()].map(({ state }) => state),
        ['succeeded'],
      );
      await skep.assertUnchangedBy(keys);
      await skep.deploy(
        fileWith(keys, {
          web: { image: 'web', depends_on: { app: { condition: 'service_completed_successfully' } } },
        }),
      );
      assert.equal(unmetDependency(skep.store.view(), skep.stored('s_web')), undefined);
    });

    it('runs as its note says', async () => {
      const skep = await move(parts, { isFinished: true });
      await skep.countTasks();
      const { mode: stopped } = skep.spec();
      const spec =
        'replicas' in stopped
          ? { ...skep.spec(), mode: { ...stopped, replicas: 1 } }
          : withConstraints(skep.spec(), []);
      await skep.api.updateService({ reference: 's_app', version: 0, spec, rollback: false });
      assert.notEqual(await skep.countTasks(), 0);
    });

    it('runs with a new image', async () => {
      const [skep, other] = [
        await move(parts, { isFinished: true }),
        await move(parts, { isFinished: true }),
      ];
      await skep.deploy(fileWith(keys), NEW_DIGEST);
      await other.updateWithDocker(app({ ...parts, container: { Image: `app:1@${NEW_DIGEST}` } }).Spec);
      assert.deepEqual([skep.spec(), other.spec()].map(wantsNoTasks), [false, false]);
    });
  });
}

describe('a service of swarm-cronjob', () => {
  const labels = { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': '0 3 * * *' };

  it('keeps its schedule, and does not run at once', async () => {
    const skep = await move(
      { labels: { ...labels, 'swarm.cronjob.scaledown': 'true' }, task: { ...ONCE, ForceUpdate: 71 } },
      { isFinished: true },
    );
    assert.equal(await skep.countTasks(), 0);
    for (const replicas of [0, 1])
      assert.deepEqual(
        await skep.deploy(fileWith({ deploy: { labels, replicas, restart_policy: { condition: 'none' } } })),
        [],
      );
    assert.equal(scheduleOf(skep.spec())?.times.cron, '0 3 * * *');
  });

  it('is not stopped if it was only restarted', async () => {
    assert.equal(await (await move({ labels })).countTasks(), 1);
  });
});

describe('the notes of a translation', () => {
  const around = { ...PLAIN, networkNames: new Map([[NETWORK.Id, NETWORK.Name]]) };
  const CASES: readonly (readonly [Parts, verdict: string, text: RegExp])[] = [
    [{ task: { Later: { Empty: [], Off: false } } }, 'same', /^$/],
    [{ task: { Later: { Field: ['hunter2'] } } }, 'changed', /^TaskTemplate.Later.Field/],
    [{ container: { Privileges: { Later: true } } }, 'unsupported', /Privileges.Later/],
    [{ container: { Env: ['A B=hunter2'] } }, 'unsupported', /key contains a space/],
    [{ container: { Env: ['A={{hunter2}}'] } }, 'unsupported', /^env A/],
    [{ task: { LogDriver: { Name: 'splunk', Options: { token: 'hunter2' } } } }, 'changed', /splunk/],
    [
      { task: { LogDriver: { Name: 'syslog', Options: { 'syslog-address': 'x://hunter2' } } } },
      'unsupported',
      /syslog-address/,
    ],
    [{ task: { ContainerSpec: undefined, PluginSpec: {} } }, 'unsupported', /only run containers/],
    [
      { container: { Env: ['DB=hunter2@10.0.1.5'] }, endpoint: { VirtualIPs: [{ Addr: '10.0.1.2/24' }] } },
      'changed',
      /variable DB/,
    ],
  ];
  for (const [parts, verdict, text] of CASES) {
    it(`are ${verdict}, with ${text}`, () => {
      const { request, notes } = translateService(app(parts), around);
      assert.deepEqual([verdictOf(notes), request === undefined], [verdict, verdict === 'unsupported']);
      assert.match(notes.map((note) => note.text).join(), text);
      assert.doesNotMatch(JSON.stringify(notes), /hunter2/);
    });
  }

  it('refuse a config with a template that Skep cannot run', () => {
    const verdicts = ['{{.Task.Slot}}', '{{unknown}}'].map((text) => {
      const Spec = { Name: 'c', Data: btoa(text), Templating: { Name: 'golang' } };
      return verdictOf(translateFile('config', { ID: 'id', Version: { Index: 1 }, Spec }).notes);
    });
    assert.deepEqual(verdicts, ['same', 'unsupported']);
  });
});
