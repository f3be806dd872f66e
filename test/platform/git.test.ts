import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { gitProblem } from '../../platform/git.ts';

const FOOTER =
  'fatal: Could not read from remote repository.\n\nPlease make sure you have the correct access rights\n';

describe('the error message of a failed git command', () => {
  const cases: readonly (readonly [stderr: string, reason: string])[] = [
    [
      `git@example.com: Permission denied (publickey).\n${FOOTER}`,
      'git@example.com: Permission denied (publickey).',
    ],
    [
      `@@@@@@@\n@ WARNING @\n@@@@@@@\nHost key verification failed.\n${FOOTER}`,
      'Host key verification failed.',
    ],
    [
      `fatal: '/srv/x' does not appear to be a git repository\n${FOOTER}`,
      "'/srv/x' does not appear to be a git repository",
    ],
    [
      "remote: Repository not found.\nfatal: repository 'https://example.com/x/' not found\n",
      'Repository not found.',
    ],
    ['warning: redirecting\nfatal: unable to access\n', 'unable to access'],
    ['error: no space\n', 'no space'],
    ['', 'git ended with exit code 128'],
  ];
  for (const [stderr, reason] of cases) {
    it(`is "${reason}"`, () => {
      assert.equal(gitProblem({ code: 128, signal: null, stdout: '', stderr }), reason);
    });
  }
});
