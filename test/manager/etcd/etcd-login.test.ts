import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { Etcd3 } from 'etcd3';
import { createEtcdClient, type EtcdAccess } from '../../../manager/etcd/etcd-client.ts';
import { makeFolder } from '../../harness/folder.ts';
import { refusal } from '../../harness/refusal.ts';
import { sampleTask } from '../store/store-samples.ts';
import { withReplicas } from './etcd-replicas.ts';
import { type EtcdServer, SKIP_REASON, withEtcd } from './etcd-server.ts';

const login = { user: 'root', password: 'only for this test' };

/** Returns flags for signed tokens, which contain the revision of the users. */
function signedTokens(): string {
  const folder = makeFolder();
  const { publicKey, privateKey } = generateKeyPairSync('rsa', {
    modulusLength: 2048,
    publicKeyEncoding: { type: 'spki', format: 'pem' },
    privateKeyEncoding: { type: 'pkcs1', format: 'pem' },
  });
  const [pub, priv] = [join(folder, 'public'), join(folder, 'private')];
  writeFileSync(pub, publicKey);
  writeFileSync(priv, privateKey);
  return `jwt,pub-key=${pub},priv-key=${priv},sign-method=RS256`;
}

/** Creates a user and enables authentication. */
async function requireUsers({ endpoint }: EtcdServer): Promise<void> {
  const etcd = new Etcd3({ hosts: `http://${endpoint}` });
  try {
    await etcd.auth.userAdd({ name: login.user, password: login.password });
    await etcd.auth.roleAdd({ name: 'root' });
    await etcd.auth.userGrantRole({ user: login.user, role: 'root' });
    await etcd.auth.authEnable();
  } finally {
    etcd.close();
  }
}

async function readWith({ endpoint }: EtcdServer, access: EtcdAccess): Promise<unknown> {
  const client = await createEtcdClient({ endpoints: [endpoint], ...access });
  try {
    return await client.range({ key: 'a', end: 'b', limit: 1 });
  } finally {
    client.close();
  }
}

describe('etcd with authentication', { skip: SKIP_REASON }, () => {
  it('accepts managers with a login, also after a restart without their tokens', async () => {
    await withEtcd(async (server) => {
      await requireUsers(server);
      await withReplicas(server, async (replicas) => {
        await replicas.start('a', { access: { login } });
        const { store } = (await replicas.leader()).replica;
        const put = (id: string) => store.update(() => [{ kind: 'put', object: sampleTask(id, 's', 'n') }]);
        assert.equal(await put('t1'), 1);
        await server.kill();
        await server.start();
        await replicas.leader();
        assert.ok((await put('t2')) > 1);
      });
    });
  });

  it('replaces a token that became invalid after a change of its users', async () => {
    await withEtcd(
      async (server) => {
        await requireUsers(server);
        const client = await createEtcdClient({ endpoints: [server.endpoint], login });
        const other = new Etcd3({
          hosts: `http://${server.endpoint}`,
          auth: { username: login.user, password: login.password },
        });
        try {
          const read = () => client.range({ key: 'a', end: 'b', limit: 1 });
          await read();
          await other.auth.userAdd({ name: 'bee', password: 'wax' });
          await assert.rejects(read(), refusal('UNAVAILABLE', /./));
          await read();
        } finally {
          other.close();
          client.close();
        }
      },
      undefined,
      ['--auth-token', signedTokens()],
    );
  });

  it('accepts clients with a login before and after authentication is enabled', async () => {
    await withEtcd(async (server) => {
      const client = await createEtcdClient({ endpoints: [server.endpoint], login });
      try {
        const read = () => client.range({ key: 'a', end: 'b', limit: 1 });
        await read();
        await requireUsers(server);
        await assert.rejects(read(), refusal('UNAVAILABLE', /./));
        await read();
      } finally {
        client.close();
      }
    });
  });

  it('refuses clients without a valid login, and the error does not contain the password', async () => {
    await withEtcd(async (server) => {
      await requireUsers(server);
      await assert.rejects(readWith(server, {}), refusal('UNAUTHENTICATED', /requires a user/));
      const wrong = { login: { ...login, password: 'another word' } };
      await assert.rejects(readWith(server, wrong), (error: Error) => {
        assert.ok(!JSON.stringify([error, String(error), String(error.cause)]).includes('another word'));
        return refusal('UNAUTHENTICATED', /refused/)(error);
      });
    });
  });
});

describe('an HTTP proxy in the environment', { skip: SKIP_REASON }, () => {
  it('is not used for etcd, with or without a login', async () => {
    let connections = 0;
    const proxy = createServer((socket) => {
      connections += 1;
      socket.destroy();
    });
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    const address = proxy.address();
    assert.ok(address !== null && typeof address === 'object');
    try {
      await withEtcd(async (server) => {
        await requireUsers(server);
        process.env.http_proxy = `http://127.0.0.1:${address.port}`;
        await readWith(server, { login });
      });
    } finally {
      delete process.env.http_proxy;
      proxy.close();
    }
    assert.equal(connections, 0);
  });
});
