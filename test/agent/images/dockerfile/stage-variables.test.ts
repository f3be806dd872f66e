// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of Dockerfiles look like those of templates.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SCRATCH_CONFIG } from '../../../../agent/images/dockerfile/plan-stage.ts';
import { actionOf, lastOf, PATH, plan, planFile } from './stage-plans.ts';

describe('variables of a stage', () => {
  it('are expanded in ENV with the values before that line', () => {
    const { config } = plan('ENV A=1\nENV A=2 B=$A C="$A x" D\\ E=\'$A\'');
    assert.deepEqual(config.env, [PATH, 'A=2', 'B=1', 'C=1 x', 'D E=$A']);
  });

  it('come from ARG after its declaration: first the value of the user, then the default, then the value before FROM', () => {
    const text =
      'ARG G=global\nARG H=global\nFROM base\nLABEL before=$G\nARG G\nARG H=stage\nARG U\nLABEL a=$G b=$H c=$U';
    const labels = { before: '', a: 'global', b: 'stage', c: '' };
    assert.deepEqual(planFile(text).config.labels, labels);
    const buildArgs = { G: 'user', U: 'given' };
    assert.deepEqual(planFile(text, { options: { buildArgs } }).config.labels, {
      ...labels,
      a: 'user',
      c: 'given',
    });
  });

  const both: readonly (readonly [text: string, seen: string, user?: string])[] = [
    ['ENV A=env\nARG A=arg', 'arg', 'user'],
    ['ARG A=arg\nENV A=env', 'env', 'env'],
    ['ENV A=env\nARG A', 'env', 'user'],
    ['ENV A=env\nARG A=', '', 'user'],
    ['ENV A=env\nARG A=arg\nENV A=env', 'env', 'env'],
    ['ENV A=env\nARG A=$A-arg\nARG A', 'env-arg', 'user'],
    ['ARG A=arg', 'arg', 'user'],
    ['ARG A', 'env', 'user'],
    ['ARG A=arg\nENV A=$A-env', 'arg-env', 'user-env'],
  ];
  for (const [text, seen, user] of both) {
    it(`of ENV and ARG use the later one, and the image contains that of ENV: ${JSON.stringify(text)}`, () => {
      const config = { env: [PATH, 'A=env'] };
      const kept = `A=${/ENV.*-env/.test(text) ? seen : 'env'}`;
      const given = { config, options: { buildArgs: { A: 'user' } } };
      for (const [value, inputs] of [[seen, { config }] as const, [user, given] as const]) {
        const run = lastOf(`${text}\nRUN echo $A`, inputs);
        assert.ok(run.action.kind === 'run');
        assert.deepEqual(run.action.env, [PATH, `A=${value}`]);
        assert.equal(plan(`${text}\nLABEL a=$A`, inputs).config.labels.a, value);
        assert.equal(plan(`${text}\nWORKDIR /w$A`, inputs).config.workingDir, `/w${value}`);
        assert.equal(plan(`${text}\nENV B=$A`, inputs).config.env.at(-1), `B=${value}`);
      }
      assert.deepEqual(plan(text, { config }).config.env, [PATH, kept]);
    });
  }

  it('of ENV in the base stage override those of ARG there', () => {
    const inherited = [{ name: 'A', value: 'arg' }];
    const config = { env: [PATH, 'A=env'] };
    assert.equal(plan('LABEL a=$A', { config, arguments: inherited }).config.labels.a, 'env');
  });

  it('for platforms and before FROM override those of the base image after their declaration', () => {
    const config = { env: ['TARGETARCH=old', 'G=old'] };
    const text = 'ARG G=global\nFROM x\nLABEL a=$TARGETARCH$G\nARG TARGETARCH G\nLABEL b=$TARGETARCH$G';
    assert.deepEqual(planFile(text, { config }).config.labels, { a: 'oldold', b: 'amd64global' });
  });

  it('declared by ARG in the base stage are inherited', () => {
    const inherited = [{ name: 'A', value: '1' }];
    const { config, arguments: args } = plan('LABEL a=$A\nARG A\nARG B=$A', { arguments: inherited });
    assert.deepEqual([config.labels, args], [{ a: '1' }, [...inherited, { name: 'B', value: '1' }]]);
  });

  it('contain the platform after their declaration', () => {
    assert.deepEqual(
      plan('ARG TARGETARCH TARGETPLATFORM\nLABEL a=$TARGETARCH b=$TARGETPLATFORM c=$TARGETOS').config.labels,
      {
        a: 'amd64',
        b: 'linux/amd64',
        c: '',
      },
    );
  });

  it('contain the name of the target stage', () => {
    const stageOf = (name: string, target = ''): unknown => {
      const text = `FROM a AS a\nARG TARGETSTAGE\nLABEL s=$TARGETSTAGE\nFROM b${name}`;
      return planFile(text, { options: { target } }).config.labels.s;
    };
    assert.deepEqual([stageOf(''), stageOf(' AS last'), stageOf(' AS last', 'a')], ['default', 'last', 'a']);
  });

  it('for proxies exist in uppercase and lowercase, unless ENV sets them', () => {
    const options = { buildArgs: { http_proxy: 'h', NO_PROXY: 'n', ALL_PROXY: '' } };
    const { env } = actionOf('run', 'ENV no_proxy=own\nRUN x', { options });
    assert.deepEqual(env, [PATH, 'no_proxy=own', 'HTTP_PROXY=h', 'http_proxy=h', 'NO_PROXY=n']);
  });

  it('are expanded in all instructions except commands', () => {
    const text =
      'ARG A=/a P="80 81" S=int U=me\nWORKDIR $A\nUSER $U\nVOLUME $A/v\nEXPOSE $P\nSTOPSIGNAL sig$S\nCMD $A\nENTRYPOINT ["$A"]\nONBUILD RUN $A\nCOPY $A $A/';
    const { config, operations } = plan(text);
    assert.deepEqual(config, {
      ...SCRATCH_CONFIG,
      workingDir: '/a',
      user: 'me',
      volumes: ['/a/v'],
      exposedPorts: ['80/tcp', '81/tcp'],
      stopSignal: 'SIGINT',
      cmd: ['/bin/sh', '-c', '$A'],
      entrypoint: ['$A'],
      onBuild: ['RUN $A'],
    });
    const last = operations.at(-1)?.action;
    assert.ok(last?.kind === 'copy');
    assert.deepEqual([last.sources, last.destination], [['a'], '/a/']);
    assert.deepEqual(actionOf('run', 'ARG A=1\nRUN echo $A').argv, ['/bin/sh', '-c', 'echo $A']);
  });

  it('have a limited total length', () => {
    const doubled = `ENV A=${'x'.repeat(1_000)}\n${'ENV A=$A$A\n'.repeat(40)}`;
    assert.throws(() => plan(doubled), { code: 'RESOURCE_EXHAUSTED', message: /^Dockerfile:\d+:7: / });
    const many = Array.from({ length: 20 }, (_, index) => `ENV E${index}=$A`).join('\n');
    assert.throws(() => plan(`ENV A=${'x'.repeat(60_000)}\n${many}`), /the environment is longer than/);
  });
});

describe('a stage has at most', () => {
  const numbered = (count: number, prefix: string): string =>
    Array.from({ length: count }, (_, index) => `${prefix}${index}=x`).join(' ');
  const bounded: readonly (readonly [text: string, message: RegExp])[] = [
    [`ENV ${numbered(1_000, 'E')}`, /^SkepError: Dockerfile:2:1: more than 1000 variables$/],
    [`ARG ${numbered(501, 'A')}`, /^SkepError: Dockerfile:2:\d+: more than 500 build arguments/],
    [`LABEL ${numbered(1_001, 'l')}`, /^SkepError: Dockerfile:2:1: more than 1000 labels$/],
    ['EXPOSE 1-65535 1-4465/udp\nEXPOSE 5000/udp', /^SkepError: Dockerfile:3:1: more than 70000 ports$/],
    [`EXPOSE ${'1-65535 '.repeat(8_000)}`, /^SkepError: Dockerfile:2:1: more than 70000 ports$/],
    [
      `ARG A=${'x'.repeat(60_000)}\n${'RUN y\n'.repeat(300)}`,
      /build arguments of all RUN instructions of this stage have more than/,
    ],
  ];
  for (const [text, message] of bounded) {
    it(String(message).replace(/.*(?:more than|history)/, ''), () => {
      assert.throws(() => plan(text), message);
    });
  }
});
