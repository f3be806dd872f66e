import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseCredentials } from '../../../lib/backups/credentials.ts';
import {
  destinationOfVolume,
  formatDestination,
  parseDestination,
} from '../../../lib/backups/destination.ts';
import { refusal } from '../../harness/refusal.ts';

describe('the destination of backups', () => {
  const forms: readonly (readonly [written: string, stored: string])[] = [
    ['/srv//backups/', '/srv/backups'],
    ['sftp:me@host:/srv/', 'sftp:me@host:/srv'],
    ['sftp:host:/srv', 'sftp:host:/srv'],
    ['sftp://me@host/srv', 'sftp:me@host:/srv'],
    ['sftp://me@host:2222/srv', 'sftp://me@host:2222/srv'],
    ['sftp:me@[fd00::1]:/srv', 'sftp:me@[fd00::1]:/srv'],
    ['s3:https://s3.example.com/bucket/', 's3:https://s3.example.com/bucket'],
    ['s3:s3.amazonaws.com/bucket/db', 's3:https://s3.amazonaws.com/bucket/db'],
    ['s3:http://127.0.0.1:9000/bucket', 's3:http://127.0.0.1:9000/bucket'],
  ];
  for (const [written, stored] of forms) {
    it(`has a canonical form: ${written}`, () => {
      assert.equal(formatDestination(parseDestination(written)), stored);
      assert.equal(formatDestination(parseDestination(stored)), stored);
    });
  }

  it('has a folder for each volume', () => {
    const folderOf = (text: string) => formatDestination(destinationOfVolume(parseDestination(text), 'data'));
    assert.equal(folderOf('/'), '/data');
    assert.equal(folderOf('sftp:h:/srv'), 'sftp:h:/srv/data');
    assert.equal(folderOf('s3:https://h/b'), 's3:https://h/b/data');
  });

  const bad = ['', 'srv', 'ftp://h/x', '/a/../b', '/a b', 'sftp:host', 'sftp:host:srv', 's3:https://host'];
  const options = ['sftp:-oProxyCommand=x:/srv', 'sftp:-l@host:/srv', '/a"b', "s3:https://h/b'c"];
  for (const text of [...bad, ...options]) {
    it(`is refused as "${text}"`, () => {
      assert.throws(() => parseDestination(text), refusal('INVALID_ARGUMENT', /invalid backup destination/));
    });
  }

  it('cannot contain a password, which the error does not repeat', () => {
    assert.throws(
      () => parseDestination('s3:https://key:secret@host/b'),
      (thrown: Error) => {
        return /cannot have a password/.test(thrown.message) && !thrown.message.includes('secret');
      },
    );
  });
});

describe('the credentials of a destination', () => {
  it('are variables for S3, or a private key', () => {
    const text = '# keys\nAWS_ACCESS_KEY_ID=a\nexport AWS_SECRET_ACCESS_KEY="b=c"\n';
    assert.deepEqual(parseCredentials(text), { AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b=c' });
    const key = '-----BEGIN OPENSSH PRIVATE KEY-----\nabc\n-----END OPENSSH PRIVATE KEY-----';
    assert.deepEqual(parseCredentials(key), { SSH_PRIVATE_KEY: `${key}\n` });
  });

  it('cannot set other variables, and errors do not repeat them', () => {
    for (const text of ['LD_PRELOAD=hush', 'RESTIC_PASSWORD=hush', 'hush']) {
      assert.throws(
        () => parseCredentials(text),
        (thrown: Error) => !thrown.message.includes('hush'),
      );
    }
  });
});
