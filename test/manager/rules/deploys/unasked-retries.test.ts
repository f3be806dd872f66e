import assert from 'node:assert/strict';
import { it } from 'node:test';
import { updateServiceRule } from '../../../../manager/rules/services/service-rules.ts';
import { openApplication } from './application.ts';

for (const [what, replicas, age, phase] of [
  ['is repeated by an update that changes nothing', 1, 0, 'before'],
  ['is not repeated by a request from before the failure', 1, 1, 'failed'],
  ['is not repeated by scaling beyond the limit', 2, 0, 'failed'],
] as const) {
  it(`a failed migration ${what}`, async () => {
    const app = openApplication();
    const deploy = { 'x-autoscale': { min: 0, max: 1, requests: 10 } };
    const web = { 'x-before-deploy': 'migrate', 'x-ingress': { domains: ['a.test:80'] }, deploy };
    for (const image of ['web:1', 'web:unmigrated'])
      await app.deploy({ services: { web: { image, ...web } } });
    const { id: reference, version, spec, deployment } = app.service('web');
    assert.equal(deployment?.phase, 'failed');
    const scaled = { ...spec, mode: { kind: 'replicated', replicas } } as const;
    const request = { reference, version: version - age, rollback: false, spec: scaled };
    const { service } = app.ask((view, by) => updateServiceRule(view, by, request));
    assert.equal(service.deployment?.phase, phase);
  });
}
