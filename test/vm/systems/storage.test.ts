import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { closeInAnyCase } from '../../harness/ended-early.ts';
import { layOutServerFiles } from '../../package/server/files.ts';
import { startService, waitFor } from '../../package/server/lifecycle.ts';
import { type Machine, runOn } from '../../package/server/machine.ts';
import { bootEmulated } from './emulated.ts';
import { makePackage } from './package.ts';
import { skip } from './skip.ts';
import { obtainSystem } from './system.ts';

/** A file for `docker stack deploy`, with the options of an NFS volume. */
const stackWith = (options: string) => `version: "3.8"
services:
  one:
    image: web:1
    command: ["sh", "-c", "echo from one >/data/one; exec sleep 100000"]
    volumes: ["uploads:/data"]
  two:
    image: web:1
    command: ["sh", "-c", "until cat /data/one; do sleep 0.3; done; cp /data/one /data/two; exec sleep 100000"]
    volumes: ["uploads:/data"]
volumes:
  uploads:
    driver: local
    driver_opts:
      type: "nfs"
      o: "${options}"
      device: ":/srv/share"
`;

const SHARE_STACK = `services:
  web:
    image: web:1
    command: ["sh", "-c", "echo by smb >/data/smb; exec sleep 100000"]
    secrets: [smb_password]
    volumes: ["share:/data"]
volumes:
  share:
    driver_opts: { type: cifs, device: //127.0.0.1/share, o: "username=app,password-secret=smb_password" }
secrets:
  smb_password: { external: true }
`;

const SMB_SETTINGS = `[global]
  server role = standalone server
  disable netbios = yes
  load printers = no
[share]
  path = /srv/share
  read only = no
  force user = root
`;

const write = (path: string, text: string) => `cat >${path} <<'END'\n${text}END\n`;

/** Drops packets to the NFS server until the table is deleted. */
const SILENCE = `nft 'add table inet silent
  add chain inet silent out { type filter hook output priority 0; }
  add rule inet silent out tcp dport 2049 drop'\n`;
const UNMOUNTED = waitFor('! grep --quiet 127.0.0.1 /proc/mounts');

/** `actimeo=0` disables the cache, so that every access sends a request to the server. */
const mountOf = (name: string, address: string) =>
  `--mount 'source=${name},target=/data,volume-opt=type=nfs,volume-opt=device=:/srv/share,"volume-opt=o=addr=${address},nfsvers=4,actimeo=0"'`;

describe('a server with network storage', { skip }, () => {
  let folder: string;
  let machine: Machine;
  let close = async () => undefined as unknown;

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'skep-storage-'));
    const machines: Machine[] = [];
    close = closeInAnyCase(async () => {
      await Promise.all(machines.map((one) => one.close()));
      await rm(folder, { recursive: true, force: true });
    });
    const files = join(folder, 'files');
    await layOutServerFiles(files, await makePackage(folder));
    machine = await bootEmulated({ name: 'storage', number: 1, system: obtainSystem('storage'), files });
    machines.push(machine);
    const exported = '/srv/share *(rw,no_root_squash,insecure,no_subtree_check)';
    await runOn(machine, `mkdir -p /srv/share; echo '${exported}' >/etc/exports; exportfs -ra`);
    await startService(machine);
  });
  after(() => close());

  for (const [version, options] of [
    [3, 'addr=127.0.0.1,nolock,soft,rw'],
    [4, 'addr=127.0.0.1,nfsvers=4,rw'],
  ] as const) {
    it(`runs a stack written for Docker on NFS ${version}, and unmounts it after the last task`, async () => {
      await runOn(machine, `${write('stack.yml', stackWith(options))} skep stack deploy -c stack.yml shop`);
      await runOn(machine, waitFor('[ -e /srv/share/two ]'));
      assert.equal(await runOn(machine, 'cat /srv/share/two'), 'from one\n');
      assert.match(await runOn(machine, 'grep :/srv/share /proc/mounts'), new RegExp(`vers=${version}`));
      await runOn(machine, `skep stack rm shop; ${UNMOUNTED} skep volume rm shop_uploads; rm /srv/share/*`);
    });
  }

  it('starts other tasks while an NFS server does not respond, and shows an error for tasks that need it', async () => {
    const create = 'skep service create --detach --restart-condition none --name';
    const sleep = 'web:1 sleep 100000';
    await runOn(machine, `skep service create --quiet --name first ${mountOf('kept', '127.0.0.1')} ${sleep}`);
    await runOn(machine, SILENCE);
    // More than the four threads of Node.js for file operations.
    const names = ['a', 'b', 'c', 'd', 'e'];
    for (const name of names) {
      await runOn(machine, `${create} ${name} --mount source=kept,target=/data ${sleep}`);
    }
    await runOn(machine, `${create} lost ${mountOf('lost', '127.0.0.2')} ${sleep}`);
    const createOther = `skep service create --quiet --name other --mount source=own,target=/data ${sleep}`;
    await runOn(machine, createOther);
    const errors = `skep service ps --no-trunc ${names.join(' ')} lost`;
    await runOn(machine, waitFor(`[ "$(${errors} | grep --count "did not answer within")" = 6 ]`));
    await runOn(machine, `skep service rm first other lost ${names.join(' ')}; ${UNMOUNTED}`);
    await runOn(machine, 'nft delete table inet silent; skep volume rm kept lost own');
  });

  it('mounts a Windows share with the password from a secret', async () => {
    await runOn(
      machine,
      `${write('/etc/samba/smb.conf', SMB_SETTINGS)}
      useradd --no-create-home app
      printf 'open sesame\\nopen sesame\\n' | smbpasswd -s -a app
      systemctl restart smbd
      echo open sesame | skep secret create smb_password -`,
    );
    await runOn(machine, `${write('smb.yml', SHARE_STACK)} skep stack deploy -c smb.yml smb`);
    await runOn(machine, waitFor('[ -s /srv/share/smb ]'));
    assert.equal(await runOn(machine, 'cat /srv/share/smb'), 'by smb\n');
    const printFiles =
      'skep volume inspect smb_share; journalctl --no-pager; cat /var/lib/skep/volumes/smb_share/volume.json';
    assert.doesNotMatch(await runOn(machine, printFiles), /open sesame/);
    await runOn(machine, `skep stack rm smb; ${UNMOUNTED}`);
  });
});
