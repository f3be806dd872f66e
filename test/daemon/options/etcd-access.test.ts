import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { readEtcdAccess } from '../../../daemon/options/etcd-access.ts';
import { parseDaemonOptions } from '../../../daemon/options/options.ts';
import { makeFolder } from '../../harness/folder.ts';
import { refusal } from '../../harness/refusal.ts';

function filesOf(...words: string[]) {
  return parseDaemonOptions(['node', 'skepd', ...words]).etcd;
}

describe('the files for access to etcd', () => {
  it('are not read without options', async () => {
    assert.deepEqual(await readEtcdAccess(filesOf()), {});
  });

  it('are read completely, and the password without its line break', async () => {
    const folder = makeFolder();
    const file = (name: string) => {
      writeFileSync(join(folder, name), `${name} \n`);
      return join(folder, name);
    };
    const tls = ['--etcd-ca', file('ca'), '--etcd-cert', file('cert'), '--etcd-key', file('key')];
    const login = ['--etcd-user', 'skep', '--etcd-password-file', file('word')];
    assert.deepEqual(await readEtcdAccess(filesOf(...tls, ...login)), {
      tls: { rootCertificatePem: 'ca \n', own: { certificatePem: 'cert \n', keyPem: 'key \n' } },
      login: { user: 'skep', password: 'word ' },
    });
  });

  it('are named in the error if they cannot be read', async () => {
    const files = filesOf('--etcd-ca', '/nowhere/ca.pem');
    await assert.rejects(
      readEtcdAccess(files),
      refusal('FAILED_PRECONDITION', /--etcd-ca: .*\/nowhere\/ca\.pem/),
    );
  });
});
