import assert from 'node:assert/strict';
import { copyFile, readFile, rename, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { before, describe, it } from 'node:test';
import type { NodeIdentity } from '../../../daemon/identity/node-identity.ts';
import {
  type NodeSecrets,
  newNodeSecrets,
  openNodeSecrets,
  type SecretsPaths,
} from '../../../daemon/identity/node-secrets.ts';
import { withFolder } from '../../harness/folder.ts';
import { refusal } from '../../harness/refusal.ts';
import { sampleIdentity } from './identity-samples.ts';

const ONE = new Uint8Array(32).fill(1);
const OTHER = new Uint8Array(32).fill(2);

function placeIn(dataRoot: string): SecretsPaths {
  return { dataRoot, keyFile: path.join(dataRoot, 'manager', 'log.key') };
}

async function isSealed({ dataRoot }: SecretsPaths): Promise<boolean> {
  const text = await readFile(path.join(dataRoot, 'certificates', 'node.pem'), 'utf8');
  assert.notEqual(text.includes('PRIVATE KEY'), text.includes('SEALED KEY'));
  return text.includes('SEALED KEY');
}

describe('the secrets of a manager', () => {
  let identity: NodeIdentity;
  let renewed: NodeIdentity;
  before(async () => {
    identity = await sampleIdentity();
    renewed = await sampleIdentity();
  });

  /** Returns the secrets of an unlocked manager. */
  async function openSecrets(place: SecretsPaths): Promise<NodeSecrets> {
    const secrets = newNodeSecrets(place);
    await secrets.save(identity);
    await secrets.addKeys(null);
    return secrets;
  }

  /** Checks that a manager can start with this key, and that its files match the lock. */
  async function requireStart(place: SecretsPaths, unlockKey: Uint8Array | null, expected = identity) {
    const found = await openNodeSecrets(place, true, unlockKey);
    assert.ok(found?.kind === 'open');
    assert.deepEqual(found.identity, expected);
    assert.equal(found.secrets.keys()?.isLocked(), unlockKey !== null);
    assert.equal(await isSealed(place), unlockKey !== null);
    return found.secrets;
  }

  it('need no key until the cluster is locked, and then its unlock key', () =>
    withFolder(async (folder) => {
      const place = placeIn(folder);
      assert.equal(await openNodeSecrets(place, true, null), undefined);
      const secrets = await openSecrets(place);
      await requireStart(place, null);
      assert.equal(secrets.mustRenew(), false);
      await secrets.follow({ unlockKey: ONE, version: 2 });
      assert.equal(secrets.mustRenew(), true, 'its TLS key was on the disk in the clear');
      assert.deepEqual(await openNodeSecrets(place, true, null), { kind: 'locked' });
      await assert.rejects(openNodeSecrets(place, true, OTHER), refusal('PERMISSION_DENIED', /invalid key/));
      await requireStart(place, ONE);
    }));

  it('remain encrypted when the certificate of a locked manager is renewed', () =>
    withFolder(async (folder) => {
      const place = placeIn(folder);
      const secrets = await openSecrets(place);
      await secrets.follow({ unlockKey: ONE, version: 2 });
      await secrets.save(renewed);
      assert.equal(secrets.mustRenew(), false);
      await requireStart(place, ONE, renewed);
    }));

  it('follow a rotation of the unlock key, and the end of the lock', () =>
    withFolder(async (folder) => {
      const place = placeIn(folder);
      const secrets = await openSecrets(place);
      await secrets.follow({ unlockKey: ONE, version: 2 });
      await secrets.follow({ unlockKey: OTHER, version: 3 });
      await assert.rejects(openNodeSecrets(place, true, ONE), refusal('PERMISSION_DENIED'));
      const again = await requireStart(place, OTHER);
      assert.equal(again.mustRenew(), false);
      await again.follow({ unlockKey: null, version: 4 });
      await requireStart(place, null);
    }));

  it('are encrypted from the start in a locked cluster', () =>
    withFolder(async (folder) => {
      const place = placeIn(folder);
      const secrets = newNodeSecrets(place);
      await secrets.save(identity);
      await secrets.addKeys(ONE);
      await requireStart(place, ONE);
    }));

  it('are decrypted when a locked manager becomes a worker', () =>
    withFolder(async (folder) => {
      const place = placeIn(folder);
      const secrets = await openSecrets(place);
      await secrets.follow({ unlockKey: ONE, version: 2 });
      await secrets.dropKeys();
      assert.equal(await isSealed(place), false);
      await secrets.follow({ unlockKey: OTHER, version: 3 });
      const found = await openNodeSecrets(place, false, null);
      assert.ok(found?.kind === 'open' && found.secrets.keys() === null);
      await secrets.addKeys(OTHER);
      await requireStart(place, OTHER);
    }));

  it('of a worker need no key', () =>
    withFolder(async (folder) => {
      const place = placeIn(folder);
      await newNodeSecrets(place).save(identity);
      const found = await openNodeSecrets(place, false, ONE);
      assert.ok(found?.kind === 'open' && found.secrets.keys() === null);
      assert.equal(await isSealed(place), false);
    }));

  describe('after a crash between writes of their two files', () => {
    const identityFile = (dataRoot: string) => path.join(dataRoot, 'certificates', 'node.pem');

    /** Changes the lock, and restores the old identity file. */
    async function crashAfterKeyFile(
      before: Uint8Array | null,
      after: Uint8Array | null,
      body: (place: SecretsPaths) => Promise<unknown>,
    ): Promise<void> {
      await withFolder(async (folder) => {
        const place = placeIn(folder);
        const secrets = await openSecrets(place);
        await secrets.follow({ unlockKey: before, version: 2 });
        await copyFile(identityFile(folder), path.join(folder, 'kept'));
        await secrets.follow({ unlockKey: after, version: 3 });
        await copyFile(path.join(folder, 'kept'), identityFile(folder));
        await body(place);
      });
    }

    const states: [string, Uint8Array | null][] = [
      ['open', null],
      ['locked', ONE],
      ['locked under another key', OTHER],
    ];
    for (const [from, before] of states) {
      for (const [to, after] of states) {
        it(`can be opened with the new key: from ${from} to ${to}`, () =>
          crashAfterKeyFile(before, after, (place) => requireStart(place, after)));
      }
    }

    it('can be opened if the key file was not written yet', () =>
      withFolder(async (folder) => {
        const place = placeIn(folder);
        const secrets = await openSecrets(place);
        await secrets.follow({ unlockKey: ONE, version: 2 });
        await copyFile(place.keyFile, path.join(folder, 'kept'));
        await secrets.dropKeys();
        assert.equal(await isSealed(place), false);
        await copyFile(path.join(folder, 'kept'), place.keyFile);
        await requireStart(place, ONE);
      }));

    it('can be locked again if the identity is still encrypted with the previous keys', () =>
      withFolder(async (folder) => {
        const place = placeIn(folder);
        const secrets = await openSecrets(place);
        await secrets.follow({ unlockKey: ONE, version: 2 });
        const certificates = path.dirname(identityFile(folder));
        await rename(certificates, `${certificates}.away`);
        await writeFile(certificates, 'no folder');
        await assert.rejects(secrets.follow({ unlockKey: null, version: 3 }));
        await rm(certificates);
        await rename(`${certificates}.away`, certificates);
        assert.equal(await isSealed(place), true);
        await secrets.follow({ unlockKey: OTHER, version: 4 });
        await requireStart(place, OTHER);
      }));

    it('are consistent after the change is repeated', () =>
      withFolder(async (folder) => {
        const place = placeIn(folder);
        const secrets = await openSecrets(place);
        const certificates = path.dirname(identityFile(folder));
        await rename(certificates, `${certificates}.away`);
        await writeFile(certificates, 'no folder');
        await assert.rejects(secrets.follow({ unlockKey: ONE, version: 3 }));
        await rm(certificates);
        await rename(`${certificates}.away`, certificates);
        assert.equal(await isSealed(place), false);
        await secrets.follow({ unlockKey: ONE, version: 3 });
        assert.equal(await isSealed(place), true);
        await requireStart(place, ONE);
      }));
  });
});
