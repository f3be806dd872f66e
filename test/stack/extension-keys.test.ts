import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { desired, findingsOf } from './reading.ts';

const web = (keys: string, rest = '') => `services: {web: {image: app, ${keys}}}\n${rest}`;

describe("Skep's keys", () => {
  for (const [file, help] of [
    [web('x-canary: [10%]'), /it belongs directly below deploy:/],
    [web('x-autoscale: {max: 3}'), /it belongs directly below deploy:/],
    [web('deploy: {update_config: {x-canary: 10%}}'), /it belongs directly below deploy:/],
    [web('deploy: {x-schedule: "@monthly"}'), /it belongs directly below a service/],
    [web('deploy: {x-before-deploy: "false"}'), /it belongs directly below a service/],
    [web('x-sidecars: {side: {image: app, x-ingress: a.test}}'), /it belongs directly below a service/],
    [web('x-backup: {to: /backups}'), /it belongs below a volume/],
    [web('secrets: [a]', 'secrets: {a: {content: a, x-on-change: none}}'), /it belongs beside source:/],
    [web('x-before_deploy: migrate'), /did you mean x-before-deploy\?/],
    [web('x-pre-deploy: migrate'), /did you mean x-before-deploy\?/],
    [web('x-postDeploy: tell'), /did you mean x-after-deploy\?/],
    [web('x-Schedule: "@daily"'), /did you mean x-schedule\?/],
    [web('x-shedule: "@daily"'), /did you mean x-schedule\?/],
    [web('x-skep-schedule: "@daily"'), /did you mean x-schedule\?/],
    [web('x-before-deploy: null'), /remove the key, or add a value/],
    [web('x-after-deploy: {command: null}'), /remove the key, or add a value/],
    [web('deploy: {x-canary: [10%], x-blue-green: true}'), /both x-canary and x-blue-green/],
    [web('deploy: {x-canary: 10%, x-blue-green: {keep: 1m}}'), /both x-canary and x-blue-green/],
    [web('x-sidecar: {}'), /did you mean x-sidecars\?/],
    [web('deploy: {x-bluegreen: true}'), /did you mean x-blue-green\?/],
    [web('init: true', 'volumes: {data: {x-backups: {to: /b}}}'), /did you mean x-backup\?/],
    [web('deploy: {x-canary: {steps: 50%, success-rate: 0.99}}'), /expected a percentage such as 99%/],
    [web('deploy: {x-blue-green: {success-rate: 1}}'), /expected a percentage such as 99%/],
  ] as const) {
    it(`are refused in ${file.trim().replace('\n', ' ')}`, () => {
      assert.equal(desired(file).result, undefined);
      assert.match(findingsOf(file).join('\n'), help);
    });
  }

  for (const [file, warning] of [
    [web('x-domains: a.test'), /did you mean x-ingress\?/],
    [web('deploy: {x-on-partition: keep}'), /no key for --on-partition/],
    [web('x-ingress: {domains: [a.test], allow: []}'), /allow: is empty, so it keeps nobody out/],
    [web('x-ingress: {domains: [a.test], auth: []}'), /auth: is empty, so it keeps nobody out/],
    [web('deploy: {x-drain: 1m}'), /x-drain belongs directly below a service/],
    [web('x-update-deadline: 1m'), /x-deadline belongs below update_config/],
    [web('x-egress: none'), /did you mean x-ingress\?/],
    [web('init: true', 'x-backup: {to: /b}'), /the file has the key "x-backup"/],
    [
      web(
        'x-sidecars: {side: {image: app, deploy: {x-autoscale: {max: 2, cpu: 50}, resources: {limits: {cpus: 1}}}}}',
      ),
      /x-autoscale has no effect/,
    ],
    [web('x-before-deploy: ./migrate && ./seed'), /without a shell, so "&&"/],
    [web('x-after-deploy: "./tell; ./clean"'), /without a shell, so ".\/tell;"/],
  ] as const) {
    it(`cause a warning in ${file.trim().replace('\n', ' ')}`, () => {
      assert.notEqual(desired(file).result, undefined);
      assert.match(findingsOf(file).join('\n'), warning);
    });
  }

  it('set the drain time and the deadlines', () => {
    const file = web(
      'x-drain: 1m, deploy: {update_config: {x-deadline: 30s}, rollback_config: {x-deadline: 0s}}',
    );
    const { task, update, rollback } = desired(file).result?.services[0]?.spec ?? assert.fail();
    assert.deepEqual(
      [task.drainMs, update.deadlineMs, rollback.deadlineMs, findingsOf(file)],
      [60_000, 30_000, 0, []],
    );
  });

  it('set the update group and the affinities, with the names that services have in the file', () => {
    const placement = `x-affinity: [service=other_db], x-anti-affinity: ['soft, service = web', service.labels.a=web]`;
    const file = web(`deploy: {x-update-group: db, placement: {${placement}}}`);
    const { name, task, updateGroup } = desired(file).result?.services[0]?.spec ?? assert.fail();
    assert.deepEqual(
      [updateGroup, task.placement.affinity?.rules, task.placement.antiAffinity?.rules, findingsOf(file)],
      ['db', ['service=other_db'], [`soft,service=${name}`, 'service.labels.a=web'], []],
    );
  });

  it('leave the keys of other tools, blocks with an anchor, and exact values alone', () => {
    const keys = `x-schedule: *nightly, x-logging: a, x-backend: b, x-bake: c`;
    assert.deepEqual(findingsOf(`x-schedule: &nightly {cron: 0 3 * * *}\n${web(keys)}`), []);
    assert.deepEqual(findingsOf(web(`x-before-deploy: "sh -c 'a && b'"`)), []);
    for (const keys of ['x-canary: none, x-blue-green: true', 'x-canary: [10%], x-blue-green: false']) {
      const { result } = desired(web(`deploy: {${keys}}`));
      assert.equal(result?.services[0]?.spec.release?.kind, keys.includes('none') ? 'blue-green' : 'canary');
    }
    for (const rate of ['0', '0.5%', '99.5']) {
      assert.deepEqual(findingsOf(web(`deploy: {x-canary: {steps: 50%, success-rate: ${rate}}}`)), []);
    }
  });
});

describe('a dollar sign in a file of variables', () => {
  it('causes one warning if it cuts the value, without a part of the value', () => {
    const files = { 'stack.yml': web('env_file: .env'), '.env': "A='se$cret'\nB=$A\nPW=se$cret\n" };
    const [warning = '', ...others] = findingsOf(files);
    assert.match(warning, /^\.env:3:1: PW: .* not set.*single quotes/);
    assert.doesNotMatch(warning, /cret/);
    assert.deepEqual(others, []);
  });
});
