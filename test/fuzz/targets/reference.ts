import assert from 'node:assert/strict';
import { formatReference, parseReference, repositoryOf } from '../../../lib/images/image-reference.ts';
import type { FuzzTarget } from '../target.ts';
import { refusalOf } from './refusal.ts';

const DIGEST = `sha256:${'0123456789abcdef'.repeat(4)}`;

/** Parses image references. An accepted reference must not change if it is formatted and parsed again. */
export const referenceTarget: FuzzTarget = {
  name: 'reference',
  seeds: [
    'web',
    'library/web:1.2',
    'docker.io/library/web',
    'localhost:5000/a/b__c/d-e.f:Tag_1',
    `registry.example/web@${DIGEST}`,
    `web:1@${DIGEST}`,
  ].map((text) => Buffer.from(text)),
  words: [
    '/',
    ':',
    '@',
    '.',
    '_',
    '__',
    '-',
    'localhost',
    ':5000',
    'docker.io/',
    'index.docker.io/',
    'library/',
    '@sha256:',
    DIGEST,
    'A',
    'é',
  ],
  run: (input) => {
    const text = Buffer.from(input).toString('utf8');
    try {
      const reference = parseReference(text);
      const again = parseReference(formatReference(reference));
      assert.deepEqual(again, reference, text);
      assert.ok(repositoryOf(reference).length > 0);
      return `${reference.domain === 'docker.io'} ${reference.path.split('/').length} ${reference.tag !== null} ${reference.digest !== null}`;
    } catch (error) {
      if (error instanceof assert.AssertionError) throw error;
      return refusalOf(error);
    }
  },
};
