import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { suggestDockerfile } from '../../../../cli/commands/deploy/dockerfile.ts';

describe('the suggested Dockerfile', () => {
  const cases: readonly (readonly [
    files: readonly string[],
    detectedFile: string | undefined,
    part: RegExp,
  ])[] = [
    [['package.json', 'index.html'], 'package.json', /npm install .*CMD \["npm", "start"\]/s],
    [['package.json', 'package-lock.json'], 'package.json', /npm ci /],
    [['main.py', 'requirements.txt'], 'main.py', /pip install .*CMD \["python", "main\.py"\]/s],
    [['manage.py'], 'manage.py', /runserver/],
    [['index.html', 'style.css'], 'index.html', /nginx/],
    [['main.go'], undefined, /^$/],
  ];
  for (const [files, detectedFile, part] of cases) {
    it(`for ${files.join(' and ')} is based on ${detectedFile ?? 'nothing'}`, () => {
      const suggested = suggestDockerfile(files);
      assert.equal(suggested?.detectedFile, detectedFile);
      assert.match(suggested?.text ?? '', part);
    });
  }
});
