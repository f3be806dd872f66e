import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { requireSameFiles } from '../../../../cli/commands/system/reset.ts';

describe('requireSameFiles', () => {
  it('accepts a data folder only if it belongs to the daemon that responded', async () => {
    const dataRoot = await mkdtemp(join(tmpdir(), 'skep-reset-'));
    try {
      await assert.rejects(requireSameFiles({ dataRoot, pid: 12 }), { code: 'FAILED_PRECONDITION' });
      await writeFile(join(dataRoot, 'skepd.lock'), '{"pid":7}');
      await assert.rejects(requireSameFiles({ dataRoot, pid: 12 }), { code: 'FAILED_PRECONDITION' });
      await requireSameFiles({ dataRoot, pid: 7 });
    } finally {
      await rm(dataRoot, { recursive: true, force: true });
    }
  });
});
