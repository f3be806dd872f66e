import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { authorizationOf, type GitSource, pickCommit } from '../../../agent/builder/remote-files.ts';
import {
  isRemote,
  readRemoteSource,
  redactCredentials,
} from '../../../agent/images/dockerfile/remote-source.ts';

const PLAIN = { checksum: '', keepsGitFolder: false, unpacks: false };
const SHA256 = `sha256:${'a'.repeat(64)}`;

function repository(changes: Partial<GitSource>): GitSource {
  const source = { kind: 'git', address: 'https://a.example/x.git', reference: '', folder: '' } as const;
  return { ...source, commit: '', keepsGitFolder: false, ...changes };
}

describe('a remote source of ADD', () => {
  it('is distinguished from a file of the context', () => {
    for (const text of ['http://a/b', 'HTTPS://a/b', 'git://a/b', 'git@a.example:b/c.git', 'ftp://a/b']) {
      assert.ok(isRemote(text), text);
    }
    for (const text of ['a', 'a/b', './http', 'mail@box', 'c:/x', 'a:b']) assert.ok(!isRemote(text), text);
  });

  it('is a file, or a repository if its path ends with .git or it starts with git://', () => {
    const file = { kind: 'file', checksum: '', unpacks: false } as const;
    const address = 'https://a.example/d/a%20b.txt?x=1';
    assert.deepEqual(readRemoteSource(address, PLAIN), { ...file, address, name: 'a b.txt' });
    assert.deepEqual(
      readRemoteSource('https://a.example/x.git#v1:/sub/dir/', PLAIN),
      repository({ reference: 'v1', folder: 'sub/dir' }),
    );
    assert.deepEqual(readRemoteSource('git://a/x', PLAIN), repository({ address: 'git://a/x' }));
  });

  const refused = [
    ['ftp://a/b', {}, /ftp is not supported/],
    ['git@a.example:b.git', {}, /ssh is not supported/],
    ['https://a.example/x.git#--upload-pack=x', {}, /not a branch, tag or commit/],
    ['https://a.example/x.git#main:a/../..', {}, /outside of the repository/],
    ['https://a.example/x.git', { checksum: SHA256 }, /must be a commit ID/],
    ['https://a.example/x', { checksum: 'md5:1' }, /must be sha256/],
    ['https://a.example/x', { keepsGitFolder: true }, /needs a repository/],
  ] as const;
  for (const [address, flags, reason] of refused) {
    it(`is refused for ${address} with ${JSON.stringify(flags)}`, () => {
      assert.match(String(readRemoteSource(address, { ...PLAIN, ...flags })), reason);
    });
  }

  it('is shown without its password', () => {
    assert.equal(redactCredentials('https://me:secret@a.example/x@y'), 'https://a.example/x@y');
    const error = "fatal: no access to 'https://me:p@ss@a.example/x.git' or git://b.example/y";
    assert.equal(
      redactCredentials(error),
      "fatal: no access to 'https://a.example/x.git' or git://b.example/y",
    );
  });
});

describe('the commit of a repository', () => {
  const listing =
    'c1\tHEAD\nc2\trefs/heads/a/v1\nc3\trefs/tags/v1\nc4\trefs/tags/v1^{}\nc5\trefs/heads/main\n';
  it('is found by the exact name of the branch or tag', () => {
    assert.deepEqual(pickCommit(repository({}), listing), { commit: 'c1', name: 'HEAD' });
    assert.equal(pickCommit(repository({ reference: 'v1' }), listing)?.commit, 'c4');
    assert.equal(pickCommit(repository({ reference: 'refs/heads/main' }), listing)?.commit, 'c5');
    assert.equal(pickCommit(repository({ reference: 'v2' }), listing), null);
  });

  it('is requested with the secret for the host, but never over plain HTTP', async () => {
    const secrets = ['GIT_AUTH_TOKEN', 'GIT_AUTH_TOKEN.b.example'].map((id) => ({
      id,
      value: Buffer.from(id),
    }));
    const secret = async (name: string) => secrets.find(({ id }) => id === name)?.value;
    const basic = (token: string) => Buffer.from(`x-access-token:${token}`).toString('base64');
    assert.equal(
      await authorizationOf('https://a/x', secret),
      `Authorization: Basic ${basic('GIT_AUTH_TOKEN')}`,
    );
    assert.match(
      (await authorizationOf('https://b.example/x', secret)) ?? '',
      new RegExp(basic('GIT_AUTH_TOKEN.b.example')),
    );
    assert.equal(await authorizationOf('http://a/x', secret), null);
  });
});
