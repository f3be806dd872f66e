import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { UPDATE_FLAGS } from '../../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../../cli/flag-values.ts';
import { applyFlags } from '../../../../cli/specification/flag.ts';
import { SECTIONS } from '../../../../dashboard/page/state/service-fields.ts';
import {
  createCommand,
  editService,
  furtherSettings,
  linesOf,
  serviceDifferences,
  type Typed,
  updateCommand,
} from '../../../../dashboard/page/state/wanted.ts';
import { messageText, readMessage } from '../../../../dashboard/server/core/message-json.ts';
import type { ContainerSpec } from '../../../../lib/domain/container-spec.ts';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { hasHiddenPasswords } from '../../../../lib/services/hidden-passwords.ts';
import { withoutPasswords, withPasswords } from '../../../../lib/services/masked-passwords.ts';
import { controlMethods } from '../../../../proto/services.ts';

const HASH = `$2y$05$${'a'.repeat(53)}`;
const FIELDS = SECTIONS.flatMap(({ fields }) => fields);
const NETWORKS = new Map([
  ['id-of-back', { name: 'back' }],
  ['id-of-front', { name: 'front' }],
]);
const BLANK = blankServiceSpec('web', { kind: 'replicated', replicas: 2 }, 'web:1');

/** Input for each field: first for a new service, then for a change of this service. */
const INPUTS: Readonly<Record<string, readonly [string, string]>> = {
  image: ['web:2', 'web:3'],
  entrypoint: ["sh -c 'echo a b'", ''],
  args: ['--port 80', "--name 'a b'"],
  env: ['A=1\nB=two words\nC=', 'A=2\nC='],
  user: ['www', ''],
  workdir: ['/srv', '/'],
  hostname: ['web', ''],
  'stop-signal': ['SIGQUIT', ''],
  'stop-grace-period': ['1m30s', '5s'],
  mount: [
    'type=volume,source=data,target=/data\ntype=bind,source=/a,target=/b,readonly,bind-propagation=rslave',
    'type=tmpfs,target=/tmp,tmpfs-size=64m,tmpfs-mode=1777,tmpfs-opt=exec\ntype=volume,source=other,target=/data',
  ],
  secret: [
    'key\nsource=key,target=/etc/key,mode=0400',
    'source=key,target=/etc/key,uid=3,gid=4,on-change=signal=HUP',
  ],
  config: ['site', 'source=site,target=/etc/site,version=2'],
  publish: [
    '8080:80\n53:53/udp\n443',
    '8081:80\ntarget=443,mode=host\npublished=53,target=53,protocol=udp,policy=source-hash',
  ],
  network: ['back', 'front\nname=back,alias=db,ip=10.0.0.9'],
  'endpoint-mode': ['dnsrr', 'vip'],
  host: ['db:192.0.2.1\nnode:host-gateway', 'db:192.0.2.2'],
  dns: ['192.0.2.53', '192.0.2.54\n192.0.2.53'],
  domain: [
    `shop.example.com:8080,auth=ann:${HASH}\nshop.example.com/api:81,strip-path`,
    'shop.example.com:81',
  ],
  schedule: ['0 3 * * *', '@daily'],
  'time-zone': ['Europe/Berlin', 'Asia/Kolkata'],
  overlap: ['replace', 'allow'],
  'schedule-deadline': ['10m0s', ''],
  'schedule-timeout': ['1h0m0s', ''],
  'schedule-history': ['3', ''],
  'before-deploy': ["sh -c 'a && b'", './migrate'],
  'before-deploy-timeout': ['10m0s', '1m0s'],
  'after-deploy': ['./announce', ''],
  'after-deploy-timeout': ['10m0s', '1m0s'],
  canary: ['10%,50%', '5%'],
  'canary-pause': ['1m0s', ''],
  'blue-green': ['true', ''],
  'blue-green-keep': ['10m0s', ''],
  'domain-redirect': ['www.example.com', 'example.com'],
  'domain-http': ['true', ''],
  'domain-auth': [`ann:${HASH}\nbob:${HASH}`, `bob:${HASH}`],
  'domain-allow': ['10.0.0.0/8\n2001:db8::/32', ''],
  'domain-rate': ['120/m', '30/m'],
  'domain-login': ['http://guard:9091/verify', ''],
  'domain-login-header': ['Remote-User\nRemote-Groups', 'Remote-User'],
  'domain-middleware': ['office\ngzip@swarm', ''],
  'domain-request-header': ['X-Hive: north', 'X-Hive: south'],
  'domain-compress': ['true', ''],
  'domain-protocol': ['h2c', ''],
  'domain-sticky': ['where', ''],
  'domain-timeout': ['5m0s', ''],
  'domain-header': ['X-Frame-Options: DENY\nX-Robots-Tag: none', 'X-Frame-Options: SAMEORIGIN'],
  replicas: ['3', '0'],
  'max-replicas': ['10', '5'],
  'min-replicas': ['2', '3'],
  'target-cpu': ['70%', '12.5%'],
  'target-memory': ['80%', ''],
  'target-requests': ['50/s', '30/m'],
  'target-connections': ['100', ''],
  constraint: ['node.role==worker\nnode.labels.disk==ssd', 'node.labels.disk==ssd'],
  'placement-pref': [
    'spread=node.labels.zone',
    'spread=node.labels.zone,max-skew=1,soft\nspread=node.labels.rack',
  ],
  'replicas-max-per-node': ['2', ''],
  'limit-cpu': ['0.5', ''],
  'limit-memory': ['512m', '1500'],
  'limit-pids': ['100', ''],
  'reserve-cpu': ['0.25', ''],
  'reserve-memory': ['1g', ''],
  'health-cmd': ['curl -f http://localhost/', ''],
  'health-interval': ['10s', '20s'],
  'health-timeout': ['3s', '4s'],
  'health-retries': ['5', '6'],
  'health-start-period': ['1m0s', ''],
  'restart-condition': ['on-failure', 'any'],
  'restart-delay': ['1s', '2s'],
  'restart-max-attempts': ['3', ''],
  'restart-window': ['1m0s', ''],
  label: ['team=shop\nempty=', 'team=other'],
  'container-label': ['team=shop', ''],
  'log-driver': ['json-file', ''],
  'log-opt': ['max-size=10m\nmax-file=3', 'max-size=20m'],
};
for (const side of ['update', 'rollback']) {
  Object.assign(INPUTS, {
    [`${side}-parallelism`]: ['2', ''],
    [`${side}-order`]: ['start-first', 'stop-first'],
    [`${side}-delay`]: ['10s', ''],
    [`${side}-failure-action`]: ['continue', 'pause'],
    [`${side}-monitor`]: ['30s', '10s'],
    [`${side}-max-failure-ratio`]: ['0.2', ''],
  });
}

for (const kind of ['canary', 'blue-green']) {
  Object.assign(INPUTS, {
    [`${kind}-promote`]: ['manual', 'auto'],
    [`${kind}-success-rate`]: ['99.5%', ''],
    [`${kind}-latency`]: ['500ms', ''],
  });
}

/** Returns a service that supports the flag. For example, some flags need a canary release. */
function serviceFor(flag: string): ServiceSpec {
  if (flag.startsWith('canary-')) return { ...BLANK, release: { kind: 'canary', steps: [10] } };
  return flag.startsWith('blue-green-') ? { ...BLANK, release: { kind: 'blue-green', steps: [] } } : BLANK;
}

/** Applies flags like the command line. */
function applyCommandLine(spec: ServiceSpec, flags: readonly (readonly [string, string])[]): ServiceSpec {
  const given: Record<string, string | string[]> = {};
  for (const [flag, value] of flags) {
    const key = flag.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
    if (/(?:Add|Rm|logOpt)$/.test(key)) given[key] = [given[key] ?? [], value].flat();
    else given[key] = value;
  }
  const networkIds = Object.fromEntries([...NETWORKS].map(([id, { name }]) => [name, id]));
  return applyFlags(spec, UPDATE_FLAGS, given as Flags, { environment: {}, files: {}, networkIds });
}

describe('the fields of a service', () => {
  it('accept the text that they show, and have the same effect as the command line', () => {
    assert.deepEqual(FIELDS.map(({ flag }) => flag).toSorted(), Object.keys(INPUTS).toSorted());
    for (const field of FIELDS) {
      let spec = serviceFor(field.flag);
      for (const text of INPUTS[field.flag] ?? []) {
        const edit = editService(spec, [field], { [field.flag]: text }, NETWORKS);
        assert.deepEqual(edit.faults, {}, field.flag);
        assert.deepEqual(
          field.lines(edit.spec, NETWORKS).toSorted(),
          linesOf(text).toSorted(),
          `${field.flag} shows the entered text`,
        );
        assert.deepEqual(edit.spec, applyCommandLine(spec, edit.flags), field.flag);
        spec = edit.spec;
      }
    }
  });

  it('change nothing if their text stays the same', () => {
    // A service can only have one of these kinds of updates.
    for (const other of ['canary', 'blue-green']) {
      const texts = Object.entries(INPUTS).filter(([flag]) => !flag.startsWith(other));
      const typed = Object.fromEntries(texts.map(([flag, [text]]) => [flag, text]));
      const { spec, faults } = editService(BLANK, FIELDS, typed, NETWORKS);
      assert.deepEqual(faults, {});
      const again = editService(spec, FIELDS, typed, NETWORKS);
      assert.deepEqual(again, { spec, flags: [], faults: {} });
    }
  });

  it('do not change other settings, not even passwords that the page does not receive', () => {
    const typed = Object.fromEntries(Object.entries(INPUTS).map(([flag, [text]]) => [flag, text]));
    const { spec } = editService(BLANK, FIELDS, typed, NETWORKS);
    const containerWithShare = (password: string): ContainerSpec => {
      const options = { type: 'cifs', o: `username=app,password=${password}` };
      const share = {
        kind: 'volume',
        source: 'share',
        target: '/share',
        readOnly: false,
        noCopy: false,
      } as const;
      return { ...BLANK.task.container, mounts: [{ ...share, driver: { options } }] };
    };
    const items = ['one', 'two'].map((name) => ({
      ...{ name, container: containerWithShare(`of-${name}`), startsAfter: true },
      limits: { memoryBytes: 2 ** 20 },
    }));
    const stored: ServiceSpec = {
      ...spec,
      ...{ minAvailable: '1', priority: 7, dependsOn: { items: [{ service: 'db', condition: 'healthy' }] } },
      task: {
        ...spec.task,
        container: { ...containerWithShare('of-web'), shmSizeBytes: 2 ** 20 },
        sidecars: { items },
      },
    };
    const shown = messageText(withoutPasswords(stored));
    assert.doesNotMatch(shown, /of-/);
    const edited = editService(JSON.parse(shown), FIELDS, { label: 'team=other' }, NETWORKS).spec;
    const request = { reference: 'web', version: 1, rollback: false, spec: edited };
    const sent = readMessage(controlMethods.updateService.request, JSON.parse(JSON.stringify(request)));
    assert.ok(sent.spec !== undefined && hasHiddenPasswords(sent.spec));
    assert.deepEqual(withPasswords(sent.spec, stored), { ...stored, labels: { team: 'other' } });
  });

  it('keep the image ID until the image changes', () => {
    const container = { ...BLANK.task.container, imageId: 'sha256:1' };
    const pinned = { ...BLANK, task: { ...BLANK.task, container } };
    const imageIdAfter = (typed: Typed) =>
      editService(pinned, FIELDS, typed, NETWORKS).spec.task.container.imageId;
    assert.deepEqual(
      [imageIdAfter({ image: 'web:1', env: 'A=1' }), imageIdAfter({ image: 'web:2' })],
      ['sha256:1', undefined],
    );
  });

  it('show errors for invalid text, without a change of the service', () => {
    const faultOf = (flag: string, text: string) => {
      const { spec, faults } = editService(BLANK, FIELDS, { [flag]: text }, NETWORKS);
      assert.deepEqual(spec, BLANK);
      return faults[flag] ?? '';
    };
    assert.match(faultOf('env', 'HOME'), /use KEY=value/);
    assert.match(faultOf('publish', '80:x'), /80:x/);
    assert.match(faultOf('limit-memory', 'much'), /such as 64m/);
    assert.match(faultOf('mount', 'source=a'), /"target" is missing/);
  });

  it('show the equivalent commands', () => {
    const typed = { env: "A=it's", publish: '8080:80', args: '--port 80', 'domain-http': 'true' };
    const { spec, flags } = editService(BLANK, FIELDS, typed, NETWORKS);
    assert.equal(
      updateCommand('web', flags),
      "skep service update --args '--port 80' --env-add 'A=it'\\''s' --publish-add 8080:80 --domain-http=true web",
    );
    assert.equal(
      createCommand(spec, flags),
      "skep service create --name web --env 'A=it'\\''s' --publish 8080:80 --domain-http=true web:1 --port 80",
    );
  });
});

describe('two specifications of a service', () => {
  it('are compared with the titles of fields', () => {
    const typed = { env: 'A=1', network: 'back', 'update-order': 'start-first' };
    const { spec } = editService(BLANK, FIELDS, typed, NETWORKS);
    const after = { ...spec, minAvailable: '1' };
    assert.deepEqual(serviceDifferences(BLANK, after, NETWORKS), [
      { title: 'Environment', removed: [], added: ['A=1'] },
      { title: 'Networks', removed: [], added: ['back'] },
      { title: 'Updates: order', removed: ['stop-first'], added: ['start-first'] },
      { title: 'Min available', removed: [], added: ['1'] },
    ]);
    assert.deepEqual(serviceDifferences(after, after, NETWORKS), []);
  });
});

describe('settings without a field', () => {
  it('are shown unless they have default values', () => {
    assert.deepEqual(furtherSettings(BLANK), []);
    const container = { ...BLANK.task.container, capabilityAdd: ['CAP_NET_ADMIN'], shmSizeBytes: 2 ** 20 };
    const spec = { ...BLANK, minAvailable: '1', task: { ...BLANK.task, container, drainMs: 5_000 } };
    assert.deepEqual(Object.fromEntries(furtherSettings(spec)), {
      ...{ 'Added capabilities': 'CAP_NET_ADMIN', 'Shm size': '1m', Drain: '5s', 'Min available': '1' },
    });
  });

  it('include those of sidecars', () => {
    const container = { ...BLANK.task.container, image: 'proxy:1', env: ['A=1'] };
    const items = [{ name: 'proxy', container, limits: { memoryBytes: 2 ** 20 } }];
    assert.deepEqual(furtherSettings({ ...BLANK, task: { ...BLANK.task, sidecars: { items } } }), [
      ['Sidecar proxy: image', 'proxy:1'],
      ['Sidecar proxy: environment', 'A=1'],
      ['Sidecar proxy: memory limit', '1m'],
    ]);
  });
});

describe('a job that gets a schedule', () => {
  const blank = blankServiceSpec('job', { kind: 'replicated-job', replicas: 1 }, 'job:1');
  const cases = [
    ['on-failure', {}, 'none'],
    ['on-failure', { 'restart-max-attempts': '3' }, 'on-failure'],
    ['none', { 'restart-condition': 'on-failure' }, 'on-failure'],
  ] as const;
  for (const [condition, typed, expected] of cases) {
    it(`has the restart condition ${expected} after ${condition} and ${JSON.stringify(typed)}`, () => {
      const job = { ...blank, task: { ...blank.task, restart: { ...blank.task.restart, condition } } };
      const { spec } = editService(job, FIELDS, { schedule: '@daily', ...typed }, NETWORKS);
      assert.equal(spec.task.restart.condition, expected);
    });
  }
});

describe('a variable with several lines or a space at its end', () => {
  it('stays as it is when another one is added', () => {
    const env = ['INI=a=1\nb=2', 'SP=x '];
    const spec = { ...BLANK, task: { ...BLANK.task, container: { ...BLANK.task.container, env } } };
    const field = FIELDS.find(({ flag }) => flag === 'env') ?? assert.fail();
    const typed = [...field.lines(spec, NETWORKS), 'NEW=1'].join('\n');
    const edited = field.edit(spec, linesOf(typed), NETWORKS);
    assert.deepEqual(edited.spec.task.container.env, [...env, 'NEW=1']);
    assert.deepEqual(edited.flags, [['env-add', 'NEW=1']]);
  });
});
