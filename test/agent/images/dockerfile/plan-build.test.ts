// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of Dockerfiles look like those of templates.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { BuildPlan } from '../../../../agent/images/dockerfile/build-plan.ts';
import { parseDockerfile } from '../../../../agent/images/dockerfile/parse.ts';
import { planBuild } from '../../../../agent/images/dockerfile/plan-build.ts';
import type { PlanOptions } from '../../../../agent/images/dockerfile/syntax.ts';

const OPTIONS: PlanOptions = {
  buildArgs: {},
  target: '',
  platform: 'linux/arm64/v8',
  hostPlatform: 'linux/amd64',
};

function plan(text: string, options: Partial<PlanOptions> = {}): BuildPlan {
  return planBuild(parseDockerfile(text, 'Dockerfile'), { ...OPTIONS, ...options });
}

function basesOf(text: string, options: Partial<PlanOptions> = {}): readonly unknown[] {
  return plan(text, options).stages.map((stage) => stage.base);
}

const TREE = `FROM a AS one
FROM b AS two
COPY --from=one /x /x
FROM c AS three
FROM two AS four
RUN --mount=from=0,target=/m --mount=type=cache,from=i:1,target=/c make
COPY --from=i:1 /y /z`;

describe('the plan of a build', () => {
  it('contains the stages that the last one needs, in the order of the file', () => {
    const { stages, target } = plan(TREE);
    assert.deepEqual(
      stages.map(({ index, name, dependsOn }) => ({ index, name, dependsOn })),
      [
        { index: 0, name: 'one', dependsOn: [] },
        { index: 1, name: 'two', dependsOn: [0] },
        { index: 3, name: 'four', dependsOn: [0, 1] },
      ],
    );
    assert.equal(target, 3);
  });

  it('ends at the target stage, whose name can have any case, or which can be a number', () => {
    const indexes = (target: string): readonly number[] =>
      plan(TREE, { target }).stages.map((stage) => stage.index);
    assert.deepEqual(indexes('Two'), [0, 1]);
    assert.deepEqual(indexes('2'), [2]);
    assert.throws(() => plan(TREE, { target: 'five' }), {
      code: 'NOT_FOUND',
      message: 'Dockerfile has no stage "five": expected one of one, two, three, four',
    });
  });

  it('starts stages from scratch, an earlier stage or an image', () => {
    assert.deepEqual(basesOf('FROM scratch AS x\nFROM X AS z\nFROM z'), [
      { kind: 'scratch' },
      { kind: 'stage', index: 0 },
      { kind: 'stage', index: 1 },
    ]);
    const image = { kind: 'image', reference: 'debian', platform: 'linux/arm64/v8' };
    assert.deepEqual(basesOf('FROM debian AS debian'), [image]);
    assert.deepEqual(basesOf('FROM debian AS debian\nFROM Debian'), [image, { kind: 'stage', index: 0 }]);
  });

  it('treats the name of a later stage or a number as an image', () => {
    const of = (reference: string): unknown => ({ kind: 'image', reference, platform: 'linux/arm64/v8' });
    const text = 'FROM debian AS base\nFROM base AS debian\nFROM debian';
    assert.deepEqual(basesOf(text), [of('debian'), { kind: 'stage', index: 0 }, { kind: 'stage', index: 1 }]);
    assert.deepEqual(basesOf('FROM x\nFROM 0'), [of('0')]);
  });

  it('uses the last earlier stage with a duplicate name, and warns', () => {
    const text = 'FROM a AS x\nFROM b AS X\nFROM x AS x\nCOPY --from=x /f /f\nFROM c AS x';
    const { stages, warnings } = plan(text, { target: '2' });
    assert.deepEqual(
      stages.map(({ index, dependsOn }) => [index, dependsOn]),
      [
        [1, []],
        [2, [1]],
      ],
    );
    assert.match(warnings[0] ?? '', /^Dockerfile:2:1: duplicate stage name "x": /);
    assert.deepEqual(
      plan(text, { target: 'x' }).stages.map(({ index }) => index),
      [3],
    );
  });

  it('allows the stage name scratch with a warning', () => {
    const { stages, warnings } = plan('FROM a AS scratch\nFROM scratch\nCOPY --from=Scratch / /x/');
    assert.deepEqual(stages.at(-1)?.base, { kind: 'stage', index: 0 });
    assert.match(warnings[0] ?? '', /^Dockerfile:1:1: the stage name "scratch" is reserved/);
  });

  it('accepts the same platform names as Docker', () => {
    const platforms = ['arm64', 'aarch64', 'Linux/AMD64', 'linux/x86_64', 'armhf'].map((name) => {
      const [base] = basesOf(`FROM --platform=${name} x`);
      return typeof base === 'object' && base !== null && 'platform' in base ? base.platform : base;
    });
    assert.deepEqual(platforms, ['linux/arm64', 'linux/arm64', 'linux/amd64', 'linux/amd64', 'linux/arm/v7']);
  });

  it('uses ARG before the first FROM, with values of the user and the platforms', () => {
    const text = 'ARG A=1\nARG B=img:$A\nFROM --platform=$BUILDPLATFORM $B';
    assert.deepEqual(basesOf(text), [{ kind: 'image', reference: 'img:1', platform: 'linux/amd64' }]);
    assert.deepEqual(basesOf(text, { buildArgs: { A: '2' } }), [
      { kind: 'image', reference: 'img:2', platform: 'linux/amd64' },
    ]);
    assert.deepEqual(basesOf('FROM --platform=$TARGETOS/$TARGETARCH/$TARGETVARIANT x'), [
      { kind: 'image', reference: 'x', platform: 'linux/arm64' },
    ]);
  });

  it('includes stages that ONBUILD instructions of a base stage use', () => {
    const { stages } = plan('FROM x AS a\nFROM y AS b\nONBUILD COPY --from=a /p /p\nFROM b');
    assert.deepEqual(
      stages.map((stage) => stage.dependsOn),
      [[], [], [0, 1]],
    );
  });

  const refused: readonly (readonly [text: string, message: RegExp])[] = [
    ['FROM $X', /Dockerfile:1:6: FROM "\$X" is empty after expansion/],
    ['FROM x/UPPER', /Dockerfile:1:6: "x\/UPPER" is neither an earlier stage nor an image: .*lowercase/],
    [
      'FROM x AS a\nCOPY --from=a /b /c',
      /Dockerfile:2:13: "a" is the stage itself: expected an earlier stage/,
    ],
    ['FROM x AS a\nCOPY --from=b /b /c\nFROM y AS b\nFROM a', /Dockerfile:2:13: "b" is a later stage/],
    ['FROM x\nCOPY --from=0 /b /c', /Dockerfile:2:13: "0" is the stage itself/],
    ['FROM x\nFROM y\nCOPY --from=7 /b /c', /Dockerfile:3:13: unknown stage 7: expected 0 to 0/],
    ['FROM x\nRUN --mount=target=/x,from=scratch y', /Dockerfile:2:28: scratch has no files/],
    ['FROM --platform=amd65 x', /Dockerfile:1:17: FROM --platform="amd65": invalid platform/],
  ];
  for (const [text, message] of refused) {
    it(`is refused for ${JSON.stringify(text)}`, () => {
      assert.throws(() => plan(text), { code: 'INVALID_ARGUMENT', message });
    });
  }

  it('refuses --security=insecure in required stages, unless it is allowed', () => {
    const text = 'FROM a AS x\nRUN --security=insecure y\nFROM b';
    assert.equal(plan(text).stages.length, 1);
    assert.equal(plan(text, { target: 'x', allow: ['security.insecure'] }).stages.length, 1);
    assert.throws(() => plan(text, { target: 'x' }), /^SkepError: Dockerfile:2:16: RUN --security=insecure/);
  });

  it('does not check stages that are not required', () => {
    assert.equal(plan('FROM $X AS a\nFROM b').stages.length, 1);
  });

  it('warns about unused build arguments', () => {
    const text = 'ARG A\nFROM x\nARG B\nONBUILD ARG C';
    const buildArgs = {
      A: '',
      B: '',
      C: '',
      Z: '',
      Y: '',
      http_proxy: '',
      TARGETARCH: '',
      SOURCE_DATE_EPOCH: '',
    };
    assert.deepEqual(plan(text, { buildArgs }).warnings, [
      '[Warning] One or more build-args [Y Z] were not consumed',
    ]);
    assert.deepEqual(plan(text).warnings, []);
  });
});

describe('named contexts', () => {
  const namedContexts = { a: 'other:2', two: '', 'docker.io/library/i:1': '' };

  it('replace images, however their names are written', () => {
    assert.deepEqual(basesOf('FROM a:latest', { namedContexts }), [
      { kind: 'image', reference: 'other:2', platform: OPTIONS.platform },
    ]);
  });

  it('replace stages, which are then not built', () => {
    const text = 'FROM b AS Two\nFROM c\nCOPY --from=TWO /x /x\nCOPY --from=0 /y /y';
    assert.deepEqual(
      plan(text, { namedContexts }).stages.map(({ index }) => index),
      [1],
    );
  });

  it('are refused as the base of a stage if they are folders, and as the target', () => {
    assert.throws(() => plan('FROM i:1', { namedContexts }), /Dockerfile:1:6: .*a folder cannot be the base/);
    assert.throws(
      () => plan('FROM b AS two', { namedContexts }),
      /replaces the stage "two", which is the target/,
    );
  });
});
