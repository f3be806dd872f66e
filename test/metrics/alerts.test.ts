import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { DEFINITIONS } from '../../metrics/definitions.ts';
import { projectRoot } from '../../platform/project.ts';
import { clientProgram } from '../docker-clients/programs.ts';
import { makeFolder } from '../harness/folder.ts';
import { metricsText } from './metrics-text.ts';

const PROMTOOL = clientProgram('promtool');
const RULES = join(projectRoot(), 'cluster-examples', 'monitoring', 'alerts.yml');
const skip = existsSync(PROMTOOL) ? false : 'there is no promtool: sh scripts/setup.sh test';
const WEB = '{service="web",instance="a"}';
const DATA = 'skep_data_filesystem';

function promtool(words: readonly string[], input = ''): void {
  const { status, stdout, stderr } = spawnSync(PROMTOOL, words, { input, encoding: 'utf8' });
  assert.equal(status, 0, stdout + stderr);
}

/** Values of a series, one per minute, in the format of promtool: `1x30` means 1 and thirty repetitions. */
type Series = Readonly<Record<string, string>>;

interface Case {
  readonly when: string;
  readonly series: Series;
  readonly alert: string;
  /** The labels of the alert; undefined = the alert does not fire. */
  readonly labels: Readonly<Record<string, string>> | undefined;
}

const LED: Series = { 'skep_manager_has_leader{instance="a"}': '1x60' };
const CASES: readonly Case[] = [
  {
    when: 'every manager has lost the leader',
    series: { 'skep_manager_has_leader{instance="a"}': '1x5 0x60' },
    alert: 'SkepHasNoLeader',
    labels: {},
  },
  { when: 'one manager has a leader', series: LED, alert: 'SkepHasNoLeader', labels: undefined },
  {
    when: 'one of three managers is not reachable',
    series: { skep_managers: '3x60', skep_managers_reachable: '3x10 2x60' },
    alert: 'SkepQuorumAtRisk',
    labels: {},
  },
  {
    when: 'one of five managers is not reachable',
    series: { skep_managers: '5x60', skep_managers_reachable: '4x60' },
    alert: 'SkepQuorumAtRisk',
    labels: undefined,
  },
  {
    when: 'a task is missing for a long time',
    series: { [`skep_service_tasks_wanted${WEB}`]: '2x60', [`skep_service_tasks_ready${WEB}`]: '1x60' },
    alert: 'SkepServiceBelowWanted',
    labels: { service: 'web' },
  },
  {
    when: 'a task is missing while the leader changes',
    series: {
      [`skep_service_tasks_wanted${WEB}`]: '2x27 _x33',
      [`skep_service_tasks_ready${WEB}`]: '1x27 _x33',
      'skep_service_tasks_wanted{service="web",instance="b"}': '_x27 2x33',
      'skep_service_tasks_ready{service="web",instance="b"}': '_x27 1x33',
    },
    alert: 'SkepServiceBelowWanted',
    labels: { service: 'web' },
  },
  {
    when: 'an update took two minutes',
    series: {
      [`skep_service_tasks_wanted${WEB}`]: '2x60',
      [`skep_service_tasks_ready${WEB}`]: '2x26 1x1 2x60',
    },
    alert: 'SkepServiceBelowWanted',
    labels: undefined,
  },
  {
    when: 'tasks repeatedly fail soon after their start',
    series: { [`skep_service_quick_failures${WEB}`]: '0+1x60' },
    alert: 'SkepServiceCrashLoops',
    labels: { service: 'web' },
  },
  {
    when: 'a disk is nearly full',
    series: { [`${DATA}_available_bytes{node="h1"}`]: '9x60', [`${DATA}_size_bytes{node="h1"}`]: '100x60' },
    alert: 'SkepDiskIsFilling',
    labels: { node: 'h1' },
  },
  {
    when: 'a disk has free space, and its data does not grow',
    series: { [`${DATA}_available_bytes{node="h1"}`]: '25x60', [`${DATA}_size_bytes{node="h1"}`]: '100x60' },
    alert: 'SkepDiskIsFilling',
    labels: undefined,
  },
  {
    when: 'a certificate expires in one day',
    series: { 'skep_node_certificate_expiry_timestamp_seconds{node="h1"}': '86400x120' },
    alert: 'SkepCertificateEnds',
    labels: { node: 'h1' },
  },
  {
    when: 'a certificate expires in a month',
    series: { 'skep_node_certificate_expiry_timestamp_seconds{node="h1"}': '2592000x120' },
    alert: 'SkepCertificateEnds',
    labels: undefined,
  },
];

/** Creates a test for promtool that expects exactly the given alerts. */
function ruleTest({ series, alert, labels }: Case) {
  const expression = `count by (service, node) (ALERTS{alertname="${alert}",alertstate="firing"})`;
  const label = Object.entries(labels ?? {}).map(([name, value]) => `${name}="${value}"`);
  const found = labels === undefined ? [] : [{ labels: `{${label.join()}}`, value: 1 }];
  return {
    interval: '1m',
    input_series: Object.entries(series).map(([name, values]) => ({ series: name, values })),
    promql_expr_test: [
      { expr: expression, eval_time: alert === 'SkepCertificateEnds' ? '90m' : '30m', exp_samples: found },
    ],
  };
}

describe('alerts of the monitoring example', { skip }, () => {
  for (const one of CASES) {
    const result = one.labels === undefined ? 'does not fire' : 'fires';
    it(`${one.alert} ${result} if ${one.when}`, async (test) => {
      const file = join(makeFolder(test), 'test.yml');
      await writeFile(file, JSON.stringify({ rule_files: [RULES], tests: [ruleTest(one)] }));
      promtool(['test', 'rules', file]);
    });
  }

  it('only use existing metrics', async () => {
    const known = new Set(
      DEFINITIONS.flatMap((definition) => {
        const value = definition.type === 'histogram' ? { bounds: [1], counts: [0, 0], sum: 0 } : 0;
        const text = metricsText([{ definition, samples: [{ labels: [], value }] }], 'openmetrics');
        return text.split('\n').map((line) => /^\w+/.exec(line)?.[0] ?? '');
      }),
    );
    for (const file of ['alerts.yml', 'skep.html']) {
      const text = await readFile(join(projectRoot(), 'cluster-examples', 'monitoring', file), 'utf8');
      const used = text.match(/\bskep_[a-z_]+/g) ?? [];
      assert.ok(used.length > 0);
      assert.deepEqual(
        used.filter((name) => !known.has(name)),
        [],
        file,
      );
    }
  });
});

describe('the text format of metrics', { skip }, () => {
  it('has no warnings of promtool', () => {
    const families = DEFINITIONS.map((definition) => {
      const value = definition.type === 'histogram' ? { bounds: [1], counts: [2, 1], sum: 4 } : 1;
      return { definition, samples: [{ labels: definition.labels, value }] };
    });
    promtool(['check', 'metrics'], metricsText(families, 'prometheus'));
  });
});
