import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatFinding } from '../../stack/text/findings.ts';
import { desired } from './reading.ts';

function read(autoscale: string) {
  const resources = 'resources: {limits: {memory: 1g}}';
  const deploy = `{x-autoscale: ${autoscale}, replicas: 3, ${resources}}`;
  const { result, findings } = desired(
    `services: {web: {image: web:1, x-ingress: web.example, deploy: ${deploy}}}`,
  );
  return { spec: result?.services[0]?.spec, errors: findings.map(formatFinding).join('\n') };
}

describe('x-autoscale of a service', () => {
  it('has the same settings as the flags', () => {
    const { spec, errors } = read('{min: 0, max: 9, cpu: 70%, memory: 80, requests: 50/s, connections: 100}');
    assert.equal(errors, '');
    assert.deepEqual(spec?.autoscale, {
      ...{ minReplicas: 0, maxReplicas: 9 },
      ...{ cpu: 0.7, memory: 0.8, requests: 50, connections: 100 },
    });
    assert.deepEqual(spec?.mode, { kind: 'replicated', replicas: 3 });
  });

  it('is refused with the position of the invalid value', () => {
    assert.match(read('{max: 9, cpu: 0.7}').errors, /stack\.yml:1:.*x-autoscale\.cpu.*70%/);
    assert.match(read('{max: 2, min: 3}').errors, /:1:92: .*min-replicas 3 is more than max-replicas 2/);
    assert.match(read('{max: 9, gpu: 70%}').errors, /x-autoscale.*gpu/);
  });
});
