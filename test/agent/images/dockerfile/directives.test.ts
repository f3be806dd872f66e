import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseDockerfile } from '../../../../agent/images/dockerfile/parse.ts';
import { refusal } from './parsed-files.ts';

describe('the parser directives of a Dockerfile', () => {
  it('can set a backtick as line continuation', () => {
    const file = parseDockerfile(
      '# syntax=docker/dockerfile:1\n# escape=`\nFROM scratch\nRUN a `\n b\nRUN c \\\nRUN d',
      'D',
    );
    const lines = file.stages[0]?.instructions.map((one) => one.text);
    assert.deepEqual(lines, ['RUN a  b', 'RUN c \\', 'RUN d']);
  });

  const frontends: readonly (readonly [image: string, isSupported: boolean])[] = [
    ['docker/dockerfile', true],
    ['docker/dockerfile:1.7-labs', true],
    ['docker.io/docker/dockerfile:1 and words', true],
    ['docker/dockerfile-upstream:master-labs', true],
    [`docker/dockerfile:1@sha256:${'a'.repeat(64)}`, true],
    ['registry.example:5000/docker/dockerfile:1', true],
    ['localhost:5000/docker/dockerfile', true],
    ['registry.example/proxy/hub/docker/dockerfile-upstream:master', true],
    ['registry.example:5000/mirror/dockerfile:1.4', true],
    ['someone/dockerfile:1', false],
    ['docker.io/someone/dockerfile:1', false],
    ['registry.example:5000/twig-dockerfile:1', false],
    ['docker/dockerfile-other:1', false],
    ['registry.example/dalec/frontend:latest', false],
    ['docker/dockerfile/x', false],
  ];
  for (const [image, isSupported] of frontends) {
    it(`${isSupported ? 'can' : 'cannot'} name the frontend ${image}`, () => {
      const text = `# escape=\`\n# Syntax = ${image}\nFROM scratch`;
      const words = `# syntax=${image} is not supported: expected docker/dockerfile`;
      if (isSupported) assert.equal(parseDockerfile(text, 'D').escape, '`');
      else assert.ok(refusal(text).message.startsWith(`Dockerfile:2:1: ${words}`));
    });
  }

  it('are overridden by a frontend that the user names', () => {
    const text = '# syntax=my/own\nFROM scratch';
    assert.equal(parseDockerfile(text, 'D', 'docker/dockerfile:1').stages.length, 1);
    const other = () => parseDockerfile('FROM scratch', 'D', 'my/own');
    assert.throws(other, { message: /^D:1:1: BUILDKIT_SYNTAX=my\/own is not supported/ });
  });

  it('can follow a #! line', () => {
    assert.equal(parseDockerfile('#!/usr/bin/env build\n# escape=`\nFROM scratch', 'D').escape, '\\');
    assert.match(
      refusal('#!/usr/bin/env build\n# syntax=my/own\nFROM x').message,
      /^Dockerfile:2:1: # syntax=my/,
    );
  });

  it('can name checks to run', () => {
    const text = '# check=skip=JSONArgsRecommended;error=true\n# escape=`\nFROM scratch';
    assert.equal(parseDockerfile(text, 'D').escape, '`');
  });

  it('are comments after any other line', () => {
    assert.equal(parseDockerfile('# hello\n# escape=`\nFROM scratch', 'D').escape, '\\');
    assert.equal(parseDockerfile('\uFEFF# escape=`\nFROM scratch', 'D').escape, '`');
  });
});
