import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  HIDDEN,
  hideSecrets,
  restoreSecrets,
  secretsInOptions,
  withoutSecrets,
  withSecrets,
} from '../../../lib/containers/volume-secrets.ts';
import { refusal } from '../../harness/refusal.ts';

const SHARE = { type: 'cifs', device: '//nas/a', o: 'username=app,password=pa=ss,vers=3.0,rw' };
const POOL = { size: '5G', api_key: 'abc', 'S3.Secret': 'def', keyring: '/etc/ring' };

describe('secrets in the options of a volume', () => {
  it('are hidden, and restored from the previous options', () => {
    const hidden = hideSecrets(SHARE);
    assert.deepEqual(hidden, { ...SHARE, o: `username=app,password=${HIDDEN},vers=3.0,rw` });
    assert.deepEqual(restoreSecrets({ ...hidden, o: `${hidden.o},noexec` }, SHARE), {
      ...SHARE,
      o: `${SHARE.o},noexec`,
    });
    assert.deepEqual(hideSecrets(POOL), { ...POOL, api_key: HIDDEN, 'S3.Secret': HIDDEN });
    assert.deepEqual(restoreSecrets(hideSecrets(POOL), POOL), POOL);
    assert.throws(() => restoreSecrets(hidden, {}), refusal('INVALID_ARGUMENT', /password .* is hidden/));
  });

  it('can be references to secrets of the cluster', () => {
    const share = { ...SHARE, o: 'username=app,password-secret=smb,rw' };
    assert.deepEqual(secretsInOptions(share), ['smb']);
    assert.deepEqual(hideSecrets(share), share);
    const contents = new Map([['smb', 'open']]);
    assert.deepEqual(withSecrets(share, contents), { ...share, o: 'username=app,password=open,rw' });
    assert.deepEqual(withSecrets({ 'token-secret': 'smb' }, contents), { token: 'open' });
  });

  it('are removed from the output of a driver', () => {
    assert.equal(withoutSecrets('no abc, no open', POOL, ['open']), `no ${HIDDEN}, no ${HIDDEN}`);
  });
});
