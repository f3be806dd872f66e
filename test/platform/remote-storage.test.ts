import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { mountOf } from '../../lib/host-check/machine-texts.ts';

const TABLE = [
  '22 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw',
  '30 22 0:40 / /srv rw shared:9 - xfs /dev/sdb1 rw',
  '31 30 0:41 / /srv/share rw shared:10 - nfs4 nas:/a rw',
  '32 30 0:42 / /srv/two\\040words rw - cifs //nas/b rw',
  '33 31 0:43 / /srv/share rw - tmpfs tmpfs rw',
  '',
].join('\n');

describe('the file system of a path', () => {
  const cases = {
    '/': 'ext4',
    '/srv/share': 'tmpfs',
    '/srv/share/a': 'tmpfs',
    '/srv/sharedata': 'xfs',
    '/srv/two words/a': 'cifs',
    '/etc': 'ext4',
  };
  for (const [path, type] of Object.entries(cases)) {
    it(`of ${path} is ${type}`, () => assert.equal(mountOf(TABLE, path).fileSystem, type));
  }
});
