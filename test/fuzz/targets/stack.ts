// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of stack files look like those of templates.
import { isSameData } from '../../../lib/same-data.ts';
import { composed, desired, printed } from '../../stack/reading.ts';

const SEEDS = [
  'services:\n  web:\n    image: web:1\n    ports: ["80:80"]\n    deploy: {replicas: 2}\n',
  'x-d: &d\n  image: a\n  environment: {A: "${A:-b}", B: 1}\nservices:\n  web: {<<: *d, command: x y}\n  db:\n    <<: [*d]\n',
  'services:\n  a:\n    extends: {service: b}\n    volumes: ["d:/d", "./x:/y:ro"]\n    networks: [n]\n  b: {image: x}\nvolumes: {d: }\nnetworks: {n: }\n',
];

/** Parses stack files, and checks that the printed file defines the same stack. */
export const stackTarget = {
  name: 'stack',
  seeds: SEEDS.map((text) => Buffer.from(text)),
  words: [
    ...[
      'services:\n',
      'networks:\n',
      'volumes:\n',
      'secrets:\n',
      'configs:\n',
      'include: [a]\n',
      '---\n',
      'x-a: ',
    ],
    ...[
      'image: x\n',
      'build: .\n',
      'ports:\n',
      'deploy:\n',
      'environment:\n',
      'depends_on: [a]\n',
      'extends: a\n',
    ],
    ...[
      '&a ',
      '*a',
      '<<: *a',
      '!reset ',
      '!override ',
      '!!str ',
      '${A',
      ':-',
      ':?',
      '}',
      '$$',
      '{{',
      '}}',
      '|\n',
      '>-\n',
    ],
    ...[
      '[',
      ']',
      '{',
      '}',
      ', ',
      ': ',
      '- ',
      '\n  ',
      '\n    ',
      '"',
      "'",
      '#',
      '\t',
      '\r\n',
      '\u0000',
      '~',
      '0440',
      '1e3',
    ],
  ],
  run(input: Uint8Array): string {
    const files = { 'stack.yml': input };
    const { findings, result } = desired(files);
    const errors = findings.filter(({ severity }) => severity === 'error');
    if ((result === undefined) !== errors.length > 0) throw new Error('neither a stack nor an error');
    const text = result === undefined ? undefined : printed(files);
    if (text !== undefined && !isSameData(composed(files), composed(text))) {
      throw new Error(`the printed file defines another stack:\n${text}`);
    }
    const summary =
      (errors[0]?.message ?? Object.keys(result?.services[0]?.spec.task ?? {}).join(' ')) || 'nothing';
    return summary.replace(/"[^"]*"|\d+/g, '').slice(0, 60);
  },
};
