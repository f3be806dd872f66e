import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { baseKey, operationKey } from '../../../../agent/images/dockerfile/cache-key.ts';
import { parseDockerfile } from '../../../../agent/images/dockerfile/parse.ts';
import { planStage, SCRATCH_CONFIG } from '../../../../agent/images/dockerfile/plan-stage.ts';
import type { StageOptions } from '../../../../agent/images/dockerfile/syntax.ts';
import { OPTIONS } from './stage-plans.ts';

const LAYER = `sha256:${'1'.repeat(64)}`;

interface KeyOptions {
  readonly inputs?: readonly string[];
  readonly buildArgs?: Readonly<Record<string, string>>;
  readonly epoch?: number | null;
}

/** Returns the cache key of the last instruction in a Dockerfile. */
function keyOf(text: string, { inputs = [], buildArgs = {}, epoch = null }: KeyOptions = {}): string {
  const file = parseDockerfile(text, 'Dockerfile');
  const options: StageOptions = { ...OPTIONS, buildArgs, allow: ['security.insecure'] };
  const start = { config: SCRATCH_CONFIG, arguments: [] };
  const { operations } = planStage(file, file.stages.length - 1, start, options);
  return operations.reduce((key, operation) => operationKey(key, operation, inputs), baseKey([LAYER], epoch));
}

/** Pairs of Dockerfiles, by their difference. */
type Pairs = Readonly<Record<string, readonly [left: string, right: string]>>;

describe('the cache key of a build step', () => {
  const equivalent: Pairs = {
    'comments, spaces and positions': ['FROM b\nRUN make', '# hello\nFROM b AS x\n\n\nrun \\\n  make'],
    'labels and other settings before it': [
      'FROM b\nRUN make',
      'FROM b\nLABEL a=1\nEXPOSE 80\nCMD x\nRUN make',
    ],
    'the number or name of a source stage': [
      'FROM x\nFROM b\nCOPY --from=0 /a /b',
      'FROM x\nFROM y AS y\nFROM b\nCOPY --from=y /a /b',
    ],
    'the quotes of a variable': ['FROM b\nENV A=1\nRUN x', 'FROM b\nENV A="1"\nRUN x'],
    'the sharing mode of a cache mount': [
      'FROM b\nRUN --mount=type=cache,target=/c x',
      'FROM b\nRUN --mount=type=cache,target=/c,sharing=locked x',
    ],
  };
  for (const [what, [left, right]] of Object.entries(equivalent)) {
    it(`does not depend on ${what}`, () => assert.equal(keyOf(left), keyOf(right)));
  }

  const different: Pairs = {
    'the command': ['FROM b\nRUN x', 'FROM b\nRUN y'],
    'the argument boundaries of the command': ['FROM b\nRUN ["a", "b c"]', 'FROM b\nRUN ["a b", "c"]'],
    'an earlier step': ['FROM b\nRUN x\nRUN z', 'FROM b\nRUN y\nRUN z'],
    'the environment': ['FROM b\nENV A=1\nRUN x', 'FROM b\nENV A=2\nRUN x'],
    'declared arguments': ['FROM b\nRUN x', 'FROM b\nARG A=1\nRUN x'],
    'the user': ['FROM b\nRUN x', 'FROM b\nUSER me\nRUN x'],
    'the working directory': ['FROM b\nWORKDIR /a\nRUN x', 'FROM b\nWORKDIR /b\nRUN x'],
    'the network': ['FROM b\nRUN x', 'FROM b\nRUN --network=none x'],
    'the shell': ['FROM b\nRUN x', 'FROM b\nSHELL ["/bin/bash", "-c"]\nRUN x'],
    'a script': ['FROM b\nRUN <<E\n#!/a\n1\nE', 'FROM b\nRUN <<E\n#!/a\n2\nE'],
    'a mount': ['FROM b\nRUN x', 'FROM b\nRUN --mount=type=tmpfs,target=/t x'],
    'the target of a secret': [
      'FROM b\nRUN --mount=type=secret,id=s x',
      'FROM b\nRUN --mount=type=secret,id=s,target=/s x',
    ],
    'the source of a bind mount': [
      'FROM b\nRUN --mount=target=/t,source=a x',
      'FROM b\nRUN --mount=target=/t,source=b x',
    ],
    'the cache': [
      'FROM b\nRUN --mount=type=cache,target=/c,id=1 x',
      'FROM b\nRUN --mount=type=cache,target=/c,id=2 x',
    ],
    'the destination of COPY': ['FROM b\nCOPY a /b', 'FROM b\nCOPY a /c'],
    'the owner of copied files': ['FROM b\nCOPY a /b', 'FROM b\nCOPY --chown=1 a /b'],
    'the mode of copied files': ['FROM b\nCOPY --chmod=755 a /b', 'FROM b\nCOPY --chmod=700 a /b'],
    'a symbolic mode change': ['FROM b\nCOPY --chmod=u+x a /b', 'FROM b\nCOPY --chmod=g+x a /b'],
    'the security mode': ['FROM b\nRUN x', 'FROM b\nRUN --security=insecure x'],
    'the order of ENV and ARG': ['FROM b\nARG A=1\nENV A=2\nRUN x', 'FROM b\nENV A=2\nARG A=1\nRUN x'],
    unpacking: ['FROM b\nCOPY a /b', 'FROM b\nADD a /b'],
    'excluded files': ['FROM b\nCOPY a /b', 'FROM b\nCOPY --exclude=x a /b'],
    'the parent folders of copied files': ['FROM b\nCOPY a /b/', 'FROM b\nCOPY --parents a /b/'],
    'a here-document': ['FROM b\nCOPY <<E /b\n1\nE', 'FROM b\nCOPY <<E /b\n2\nE'],
  };
  for (const [what, [left, right]] of Object.entries(different)) {
    it(`depends on ${what}`, () => assert.notEqual(keyOf(left), keyOf(right)));
  }

  it('depends on the base image, the content of the sources and the file times', () => {
    const text = 'FROM b\nCOPY a /b';
    const keys = [
      keyOf(text),
      keyOf(text, { inputs: ['x'] }),
      keyOf(text, { inputs: ['y'] }),
      keyOf(text, { epoch: 0 }),
    ];
    assert.equal(new Set(keys).size, keys.length);
    assert.notEqual(baseKey([LAYER], null), baseKey([LAYER, LAYER], null));
    assert.match(keys[0] ?? '', /^sha256:[0-9a-f]{64}$/);
  });

  it('depends on declared build arguments, and on proxy arguments only if ENV uses them', () => {
    const keys = (text: string, name: string): number =>
      new Set(['1', '2'].map((value) => keyOf(text, { buildArgs: { [name]: value } }))).size;
    assert.equal(keys('FROM b\nRUN x', 'A'), 1);
    assert.equal(keys('FROM b\nARG A\nRUN x', 'A'), 2);
    assert.equal(keys('FROM b\nRUN x', 'HTTP_PROXY'), 1);
    assert.equal(keys('FROM b\nARG HTTP_PROXY\nENV HTTP_PROXY=$HTTP_PROXY\nRUN x', 'HTTP_PROXY'), 2);
  });
});
