// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of stack files look like those of templates.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatPublish } from '../../lib/specification/service-port.ts';
import { refusePortLabels } from '../../lib/validation/local-container.ts';
import { formatFinding } from '../../stack/text/findings.ts';
import { desired, projectServices } from './reading.ts';

const web = (keys: string, others = '') => `services: {web: {image: "web:1", ${keys}}, ${others}}`;

/** Returns the ports of the merged files, or the findings if the files are refused. */
function outcomeOf(...texts: readonly string[]): string {
  const files = Object.fromEntries(texts.map((text, index) => [`${index}.yml`, text]));
  const { result, findings } = desired(files, { files: Object.keys(files) });
  if (result === undefined) return `refused: ${findings.map(formatFinding).join()}`;
  return result.services.flatMap(({ spec }) => spec.endpoint.ports.map(formatPublish)).join(' ');
}

describe('a restriction in stack files', () => {
  const allowing = web('ports: [{target: 80, published: 81, x-allow: [10.0.0.7]}]');
  for (const [later, outcome] of [
    ['["81:80"]', /^published=81,target=80,allow=10.0.0.7$/],
    ['[{target: 80, published: 81, mode: host}]', /^published=81,target=80,mode=host,allow=10.0.0.7$/],
    ['[{target: 80, published: 81, x-allow: [10.0.0.8]}]', /^published=81,target=80,allow=10.0.0.8$/],
    ['!override ["81:80"]', /^81:80$/],
    ['["127.0.0.1:81:80"]', /^refused.*!override/s],
    ['[{target: 80, published: 81, host_ip: 0.0.0.0}]', /^refused/],
    ['["81:90"]', /^refused/],
  ] as const) {
    it(`is not lost by accident to the later ports ${later}`, () =>
      assert.match(outcomeOf(allowing, web(`ports: ${later}`)), outcome));
  }

  for (const [port, outcome] of [
    ['"${BIND}:81:80"', /^refused.*host address is empty/s],
    ['"[${BIND:-}]::80"', /^refused.*host address is empty/s],
    ['{target: 80, host_ip: "$BIND"}', /^refused.*host address is empty/s],
    ['"${BIND:-0.0.0.0}:81:80"', /^81:80$/],
    ['"${BIND:-}:81:80"', /^81:80$/],
    ['":${PORT:-81}:80"', /^81:80$/],
    ['"${PORT}:80"', /^80$/],
    ['{target: 80, host_ip: ""}', /^80$/],
    ['{target: 80, x-allowed: [10.0.0.7]}', /^refused.*x-allowed/s],
    ['{target: 80, x-allow-from: [10.0.0.7]}', /^refused.*x-allow-from/s],
    ['{target: 80, x-note: web}', /^80$/],
  ] as const)
    it(`is not missing by accident in ${port}`, () =>
      assert.match(outcomeOf(web(`ports: [${port}]`)), outcome));

  const labels = 'labels: {skep.port.81: host_ip=127.0.0.1}';
  for (const keys of [labels, `deploy: {${labels}}`, 'ports: ["127.0.0.1:81:80"]']) {
    it(`is refused on a sidecar as ${keys}`, () => {
      const joined = web('ports: ["81:80"]', `side: {image: "web:1", network_mode: "service:web", ${keys}}`);
      const listed = web(`ports: ["81:80"], x-sidecars: {side: {image: "web:1", ${keys}}}`);
      for (const file of [joined, listed]) assert.match(outcomeOf(file), /^refused.*on the main service/s);
    });
  }

  it('is refused as a label of single containers', () => {
    for (const keys of [labels, `deploy: {${labels}}`])
      assert.throws(() => projectServices(web(keys)), /restricts no port there/);
    const [{ spec } = assert.fail()] = projectServices(web('labels: {skep.port.81: public}'));
    refusePortLabels(spec);
    const container = { ...spec.container, labels: { 'skep.port.81': 'allow=10.0.0.7' } };
    assert.throws(() => refusePortLabels({ ...spec, container }), /only restricts the ports of services/);
  });
});
