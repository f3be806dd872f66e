import assert from 'node:assert/strict';
import { encodeImageDocument, parseImageDocument } from '../../../agent/images/store/image-config.ts';
import type { FuzzTarget } from '../target.ts';
import { refusalOf } from './refusal.ts';

const DOCUMENT = {
  created: '2024-05-01T10:20:30.123456789Z',
  architecture: 'amd64',
  os: 'linux',
  config: {
    User: '1:2',
    ExposedPorts: { '80/tcp': {} },
    Env: ['PATH=/bin', 'A='],
    Entrypoint: ['/bin/sh', '-c'],
    Cmd: ['true'],
    Volumes: { '/data': {} },
    WorkingDir: '/srv',
    Labels: { a: 'b' },
    StopSignal: 'SIGTERM',
    Healthcheck: { Test: ['CMD', 'true'], Interval: 1_000_000_000, Retries: 3 },
  },
  rootfs: { type: 'layers', diff_ids: [`sha256:${'a'.repeat(64)}`, `sha256:${'b'.repeat(64)}`] },
  history: [{ created_by: 'x' }],
};

/** Parses image configurations. An accepted one must not change if it is encoded and parsed again. */
export const imageConfigTarget: FuzzTarget = {
  name: 'image-config',
  seeds: [DOCUMENT, { rootfs: DOCUMENT.rootfs }, { rootfs: DOCUMENT.rootfs, config: null, created: '' }].map(
    (value) => Buffer.from(JSON.stringify(value)),
  ),
  words: [
    'null',
    '{}',
    '[]',
    '""',
    '1e999',
    '-1',
    'true',
    '"config":',
    '"rootfs":',
    '"diff_ids":',
    '"Env":',
    '"__proto__":',
    '"constructor":',
    '\\u0000',
    ',',
    '[[[[',
    '"Labels":{"__proto__":"x"}',
  ],
  run: (input) => {
    try {
      const document = parseImageDocument(input);
      const again = parseImageDocument(encodeImageDocument(document, ''));
      assert.deepEqual({ ...again, createdAtMs: null }, { ...document, createdAtMs: null });
      return `read ${Object.keys(document.config).length} ${document.createdAtMs === null}`;
    } catch (error) {
      if (error instanceof assert.AssertionError) throw error;
      return refusalOf(error);
    }
  },
};
