import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { Resolver } from 'node:dns';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { SMTPServer, type SMTPServerOptions } from 'smtp-server';
import type { AlertChannel } from '../../../../lib/domain/objects.ts';
import { createSender } from '../../../../manager/operations/alerts/send-message.ts';

/** This form of the address reaches a server on 127.0.0.1, but does not count as one of the node. */
const ELSEWHERE = '0.0.0.0';
const LOGIN = 'ada:p%40ss@';
const NO_TLS = { disabledCommands: ['STARTTLS'] };

/** Returns a key and a certificate that signs itself, as one text. */
function pemFor(name: string): string {
  const words =
    'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=mail -addext';
  return execFileSync('openssl', [...words.split(' '), `subjectAltName=${name}`], {
    encoding: 'utf8',
    stdio: 'pipe',
  });
}

/** `trusted` is the root that the manager has for this server. */
async function openMailServer(
  test: TestContext,
  { whileScanning, ...options }: SMTPServerOptions & { whileScanning?: () => unknown },
  trusted?: string,
) {
  const seen: string[] = [];
  const mails: string[] = [];
  const server = new SMTPServer({
    ...{
      authOptional: true,
      allowInsecureAuth: true,
      disableReverseLookup: true,
      closeTimeout: 1,
      ...options,
    },
    onAuth({ password }, { secure }, done) {
      seen.push(`login ${secure ? 'with' : 'without'} TLS`);
      return password === 'p@ss' ? done(null, { user: 'ada' }) : done(new Error('no'));
    },
    onRcptTo: ({ address }, _session, done) => done(address.startsWith('gone') ? new Error('no') : undefined),
    async onData(stream, { envelope, secure }, done) {
      seen.push(
        `mail for ${envelope.rcptTo.map(({ address }) => address)} ${secure ? 'with' : 'without'} TLS`,
      );
      mails.push(await readText(stream));
      await whileScanning?.();
      done();
    },
  }).on('error', () => undefined);
  const folder = await mkdtemp(join(tmpdir(), 'skep-mail-'));
  test.after(() => server.close());
  test.after(() => rm(folder, { recursive: true }));
  const listener = server.listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const { port } = listener.address() as AddressInfo;
  await mkdir(join(folder, `${ELSEWHERE}:${port}`));
  if (trusted !== undefined)
    await writeFile(
      join(folder, `${ELSEWHERE}:${port}`, 'ca.crt'),
      trusted.slice(trusted.indexOf('-----BEGIN CERT')),
    );
  const send = (start: string, more: Partial<AlertChannel> = {}, stop = new AbortController().signal) =>
    createSender([folder])(
      {
        ...{ id: 'c', name: 'ops', kind: 'mail', address: `${start}:${port}`, createdAtMs: 0 },
        ...{ recipients: ['ops@example.com'], sender: 'skep@example.com', ...more },
      },
      { swarm: 'shop', notices: [] },
      stop,
    );
  return { seen, mails, send };
}

describe('a mail', () => {
  for (const [scheme, secure] of [
    ['smtp', false],
    ['smtps', true],
  ] as const) {
    it(`is encrypted at ${scheme}://, with and without a login`, async (test) => {
      const pem = pemFor(`IP:${ELSEWHERE}`);
      const { seen, mails, send } = await openMailServer(test, { secure, key: pem, cert: pem }, pem);
      assert.equal(await send(`${scheme}://${LOGIN}${ELSEWHERE}`), undefined);
      assert.equal(await send(`${scheme}://${ELSEWHERE}`), undefined);
      const mail = 'mail for ops@example.com with TLS';
      assert.deepEqual(seen, ['login with TLS', mail, mail]);
      assert.match(mails.join(), /Subject: \[shop\] Test[\s\S]*Content-Type: text\/plain[\s\S]*Swarm shop/);
      assert.match(
        (await send(`${scheme}://ada:x@${ELSEWHERE}`))?.problem ?? '',
        /:\d+ refused the login with status 535$/,
      );
    });

    for (const [title, name, isTrusted, reason] of [
      ['of another name', 'DNS:other.test', true, /does not match certificate/],
      ['of an unknown authority', `IP:${ELSEWHERE}`, false, /self-signed certificate/],
    ] as const) {
      it(`is not sent to ${scheme}:// with a certificate ${title}`, async (test) => {
        const pem = pemFor(name);
        const { seen, send } = await openMailServer(
          test,
          { secure, key: pem, cert: pem },
          isTrusted ? pem : undefined,
        );
        for (const login of [LOGIN, ''])
          assert.match((await send(`${scheme}://${login}${ELSEWHERE}`))?.problem ?? '', reason);
        assert.deepEqual(seen, []);
      });
    }
  }

  it('goes without TLS only if the user has chosen that, or to the node itself', async (test) => {
    const { seen, send } = await openMailServer(test, NO_TLS);
    assert.match(
      (await send(`smtp://${ELSEWHERE}`))?.problem ?? '',
      /does not offer STARTTLS.*--plain-text$/,
    );
    assert.match(
      (await send(`smtp://${LOGIN}${ELSEWHERE}`))?.problem ?? '',
      /does not offer STARTTLS.*another port$/,
    );
    assert.deepEqual(seen, []);
    assert.equal(await send(`smtp://${ELSEWHERE}`, { isPlainText: true }), undefined);
    assert.equal(await send(`smtp://${LOGIN}127.0.0.1`), undefined);
    const mail = 'mail for ops@example.com without TLS';
    assert.deepEqual(seen, [mail, 'login without TLS', mail]);
  });

  it('waits longer for its confirmation than a webhook for its answer', async (test) => {
    const { send } = await openMailServer(test, { whileScanning: () => sleep(15_500) });
    assert.equal(await send('smtp://127.0.0.1'), undefined);
  });

  for (const scheme of ['smtp', 'smtps']) {
    it(`that is abandoned closes its connection to ${scheme}://`, async (test) => {
      const pem = pemFor(`IP:${ELSEWHERE}`);
      const [abandoned, closed] = [new AbortController(), new AbortController()];
      const { send } = await openMailServer(
        test,
        {
          ...{ secure: scheme === 'smtps', key: pem, cert: pem, socketTimeout: 3_600_000 },
          onMailFrom: () => abandoned.abort(),
          onClose: () => closed.abort(),
        },
        pem,
      );
      const closing = once(closed.signal, 'abort');
      assert.notEqual(await send(`${scheme}://${ELSEWHERE}`, {}, abandoned.signal), undefined);
      await closing;
    });
  }

  it('finds localhost without DNS', async (test) => {
    const asked = test.mock.method(Resolver.prototype, 'resolve4', () => assert.fail('DNS was asked'));
    const { send } = await openMailServer(test, NO_TLS);
    assert.equal(await send('smtp://localhost'), undefined);
    assert.equal(asked.mock.callCount(), 0);
  });

  it('comes from a host with a full name', async (test) => {
    const names: string[] = [];
    const { send } = await openMailServer(test, {
      ...NO_TLS,
      onMailFrom: (_address, { hostNameAppearsAs }, done) => {
        names.push(hostNameAppearsAs);
        done();
      },
    });
    assert.equal(await send('smtp://127.0.0.1'), undefined);
    assert.deepEqual(names, [hostname().includes('.') ? hostname().toLowerCase() : 'example.com']);
  });

  it('is refused if one recipient is, and names those that it has reached', async (test) => {
    const { send } = await openMailServer(test, NO_TLS);
    const reached = ['Ops@Example.com', 'ada@zürich.test', 'jörg@xn--zrich-kva.test'];
    const refusal = await send('smtp://127.0.0.1', { recipients: ['gone@example.com', ...reached] });
    assert.match(refusal?.problem ?? '', /:\d+ refused the mail for gone@example.com with status 550$/);
    assert.deepEqual(refusal?.reached, reached);
    const again = await send('smtp://127.0.0.1', { recipients: ['gone@example.com'] });
    assert.deepEqual(again, { problem: refusal?.problem, retryAfterMs: 0 });
  });
});
