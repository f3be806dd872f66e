// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of Dockerfiles look like those of templates.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { parseDockerfile } from '../../../../agent/images/dockerfile/parse.ts';
import { planBuild } from '../../../../agent/images/dockerfile/plan-build.ts';
import { planStage, SCRATCH_CONFIG } from '../../../../agent/images/dockerfile/plan-stage.ts';
import { dockerfileTarget } from '../../../fuzz/targets/dockerfile.ts';
import { OPTIONS } from './stage-plans.ts';

// Tests run in the root folder of the project.
const FOLDER = path.resolve('test/fuzz/corpus/dockerfile');
const FILES = new Map(
  readdirSync(FOLDER).map((name) => [name, readFileSync(path.join(FOLDER, name), 'utf8')]),
);

/** Returns the base image and the instructions of each required stage. */
function instructionsOf(name: string, target = ''): readonly string[] {
  const file = parseDockerfile(FILES.get(name) ?? '', name);
  const { stages } = planBuild(file, { ...OPTIONS, target });
  return stages.flatMap(({ index, base }) => [
    `${index} ${base.kind === 'image' ? base.reference : base.kind}`,
    ...planStage(file, index, { config: SCRATCH_CONFIG, arguments: [] }, OPTIONS).operations.map(
      ({ text }) => text,
    ),
  ]);
}

describe('a typical Dockerfile', () => {
  it('is parsed for a Node service', () => {
    const lines = instructionsOf('node-service').slice(0, 7);
    assert.ok(lines[4]?.startsWith('RUN --mount=type=cache'));
    assert.deepEqual(lines.toSpliced(4, 1), [
      '0 node:20-slim',
      'WORKDIR /app',
      'ENV NODE_ENV=production     NPM_CONFIG_UPDATE_NOTIFIER=false',
      'COPY package.json package-lock.json* ./',
      'COPY --exclude=*.test.js . .',
      'RUN npm run build',
    ]);
  });

  it('is reduced to the required stages for a static program', () => {
    const lines = instructionsOf('go-static');
    assert.deepEqual(
      lines.filter((line) => /^\d /.test(line)),
      ['0 golang:1.22', '2 scratch'],
    );
    assert.equal(instructionsOf('go-static', 'test').at(-1), 'RUN go test ./...');
  });

  it('is parsed for Windows', () => {
    assert.deepEqual(instructionsOf('backtick'), ['0 base', 'RUN dir c:\\   && echo done', 'COPY a b /x/']);
  });

  it('is parsed with every form of variables', () => {
    const file = parseDockerfile(FILES.get('matrix') ?? '', 'D');
    const config = (index: number) =>
      planStage(file, index, { config: SCRATCH_CONFIG, arguments: [] }, OPTIONS).config;
    assert.deepEqual(config(0).env.slice(1), ['FLAVOUR=plain', 'A=1', 'B=two words', 'C=$A', 'D= ', 'E=']);
    assert.deepEqual(config(4).labels, {
      'com.example.name': 'x',
      multi: 'a b',
      f: '',
      g: '/bin',
      h: '/usr/local/sbin',
    });
  });

  it('is parsed with here-documents', () => {
    const file = parseDockerfile(FILES.get('apt-heredoc') ?? '', 'D');
    const { operations } = planStage(file, 0, { config: SCRATCH_CONFIG, arguments: [] }, OPTIONS);
    const copies = operations.flatMap(({ action }) => (action.kind === 'copy' ? action.inline : []));
    assert.equal(copies[0]?.content, 'server {\n  listen 8080;\n  root /srv;\n}\n');
    assert.deepEqual(
      copies.slice(1).map((copy) => copy.content),
      ['first of \n', 'second of $HOSTNAME\n'],
    );
    const run = operations.find(({ action }) => action.kind === 'run')?.action;
    assert.ok(run?.kind === 'run' && run.argv.at(-1)?.includes('# nothing recommended\n'));
  });

  for (const name of FILES.keys()) {
    it(`is parsed and planned: ${name}`, () => assert.ok(instructionsOf(name).length > 2));
  }
});

describe('a Dockerfile of random parts', () => {
  it('is planned, or refused with a position', async () => {
    const texts = [...FILES.values()];
    const piece = fc
      .tuple(fc.constantFrom(...texts), fc.nat(1_500), fc.nat(200))
      .map(([text, start, length]) => text.slice(start, start + length));
    await fc.assert(
      fc.property(
        fc.array(fc.oneof(piece, fc.constantFrom(...dockerfileTarget.words)), { maxLength: 12 }),
        (pieces) => {
          dockerfileTarget.run(Buffer.from(`FROM a AS b\n${pieces.join('')}`));
        },
      ),
      { numRuns: 1_000 },
    );
  });
});
