// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of Dockerfiles look like those of templates.
import { parseDockerfile } from '../../../agent/images/dockerfile/parse.ts';
import { planBuild } from '../../../agent/images/dockerfile/plan-build.ts';
import { planStage, SCRATCH_CONFIG } from '../../../agent/images/dockerfile/plan-stage.ts';
import type { StageOptions } from '../../../agent/images/dockerfile/syntax.ts';
import { SkepError } from '../../../lib/errors.ts';
import { OPTIONS as PLAIN } from '../../agent/images/dockerfile/stage-plans.ts';

const OPTIONS: StageOptions = { ...PLAIN, buildArgs: { VERSION: 'v1', HTTP_PROXY: 'p' } };

/** Returns the kind of an error, which must have a file, line and column. */
function refusalOf(error: unknown): string {
  if (!(error instanceof SkepError) || !/^Dockerfile:\d+:\d+: ./s.test(error.message)) throw error;
  return `${error.code} ${error.message.replace(/^Dockerfile:\d+:\d+: |"(?:[^"\\]|\\.)*"|\d+/gs, '').slice(0, 60)}`;
}

/** Parses Dockerfiles, and plans all stages with an empty base image. */
export const dockerfileTarget = {
  name: 'dockerfile',
  seeds: [
    'FROM scratch\nCOPY a /\nCMD ["/a"]\n',
    'ARG A=1\nFROM b:$A AS c\nRUN --mount=type=cache,target=/c <<E\nmake\nE\nFROM c\nENV X=${A:-2}\n',
  ].map((text) => Buffer.from(text)),
  words: [
    ...[
      'FROM ',
      ' AS ',
      'RUN ',
      'COPY ',
      'ADD ',
      'ENV ',
      'ARG ',
      'LABEL ',
      'EXPOSE ',
      'VOLUME ',
      'USER ',
      'WORKDIR ',
    ],
    ...[
      'SHELL ',
      'ONBUILD ',
      'HEALTHCHECK ',
      'STOPSIGNAL ',
      'CMD ',
      'ENTRYPOINT ',
      '--from=',
      '--mount=',
      '--chown=',
    ],
    ...[
      '--chmod=',
      '--platform=',
      '--network=none ',
      'type=cache',
      ',target=',
      '<<EOF',
      '<< EOF',
      '$((',
      '--security=insecure ',
      '--exclude=**/x ',
      '--parents ',
      '/./',
      '<<-"E"',
      '\nEOF\n',
      '\\\n',
    ],
    ...[
      '# escape=`\n',
      '# syntax=',
      '${',
      '}',
      ':-',
      ':+',
      ':?',
      '##',
      '%%',
      '//',
      '"',
      "'",
      '["',
      '"]',
      '$A',
      '\r\n',
    ],
  ],
  run(input: Uint8Array): string {
    try {
      const file = parseDockerfile(Buffer.from(input).toString(), 'Dockerfile');
      const plan = planBuild(file, OPTIONS);
      const kinds = plan.stages.flatMap(({ index }) =>
        planStage(file, index, { config: SCRATCH_CONFIG, arguments: [] }, OPTIONS).operations.map(
          (operation) => operation.action.kind,
        ),
      );
      return `${plan.stages.length} stages: ${[...new Set(kinds)].sort().join(' ')}`;
    } catch (error) {
      return refusalOf(error);
    }
  },
};
