import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { inspected } from '../../../cli/format/inspection/docker-objects.ts';
import { formatInspection } from '../../../cli/format/list.ts';
import { serviceJson } from '../../../docker-api/swarm/service-json.ts';
import { sampleService, THEN_MS } from '../sample-objects.ts';

const service = sampleService({ label: ['a=b'], publish: ['8080:80'], updateMonitor: '90s' });

function render(template: string): string {
  const view = () => inspected('service', service, serviceJson(service, new Map()));
  return formatInspection([service], template, view).slice(0, -1);
}

describe('an object in a template of inspect', () => {
  const rows: readonly (readonly [what: string, template: string, text: string])[] = [
    [
      "has Docker's names",
      '{{.Spec.TaskTemplate.ContainerSpec.Image}} {{(index .Endpoint.Ports 0).TargetPort}}',
      'web:1 80',
    ],
    [
      'has the names that skep inspect prints',
      '{{.spec.task.container.image}} {{json .spec.labels}}',
      'web:1 {"a":"b"}',
    ],
    ['ignores the case of these names', '{{.Spec.Task.Container.Image}} {{.SPEC.NAME}}', 'web:1 web'],
    [
      'shows nothing for missing fields with these names',
      '[{{.spec.task.container.user}}{{.spec.labels.none.deeper}}]',
      '[]',
    ],
    [
      "has the zero values of Docker's client for missing fields",
      '[{{.Spec.TaskTemplate.ContainerSpec.User}}] {{.Spec.TaskTemplate.ContainerSpec.Hosts}} {{.UpdateStatus}}',
      '[] [] <nil>',
    ],
    ['treats nil as false', '{{if .UpdateStatus}}{{.UpdateStatus.State}}{{else}}never{{end}}', 'never'],
    [
      'formats times and durations like Go',
      '{{.CreatedAt}} {{.Spec.UpdateConfig.Monitor}}',
      '2026-08-01 00:00:00 +0000 UTC 1m30s',
    ],
    [
      'has numeric durations and ISO times in JSON',
      '{{json .CreatedAt}} {{json .Spec.UpdateConfig.Monitor}}',
      `"${new Date(THEN_MS).toISOString()}" 90000000000`,
    ],
    [
      'has an empty string for a missing label with index',
      '[{{index .Spec.Labels "none"}}] {{.Spec.Labels.none}}',
      '[] <no value>',
    ],
  ];
  for (const [what, template, text] of rows) it(what, () => assert.equal(render(template), text));

  it('refuses unknown names, and suggests a similar one', () => {
    assert.throws(() => render('{{.Spec.Nam}}'), { code: 'INVALID_ARGUMENT', help: 'did you mean .Name?' });
    assert.throws(() => render('{{.UpdateStatus.State}}'), /cannot read \.State of nil/);
  });

  it('has both sets of fields in JSON', () => {
    const keys = Object.keys(JSON.parse(render('json')));
    for (const key of ['ID', 'Spec', 'Endpoint', 'id', 'spec', 'createdAtMs'])
      assert.ok(keys.includes(key), key);
    assert.equal(render('json'), render('{{json .}}'));
  });

  it('returns the decoded content of a config with printf', () => {
    const file = { Spec: { Data: Buffer.from('wax\n').toString('base64') } };
    const text = formatInspection([file], '{{printf "%s" .Spec.Data}}{{.Spec.Data}}', (one) =>
      inspected('file', one),
    );
    assert.equal(text, 'wax\nd2F4Cg==\n');
  });
});
