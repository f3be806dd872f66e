import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { fetchPackage } from '../../../../cli/commands/cluster/package-download.ts';
import { processTerminal } from '../../../../cli/terminal.ts';
import { describeError } from '../../../../lib/errors.ts';

const NAME = 'skep_1.0.0_amd64.deb';
const listOf = (content: string) => `${createHash('sha256').update(content).digest('hex')}  ${NAME}\n`;

/** Serves a package with the content "served". `/moved/` redirects to it, and `/loop/` to itself. */
async function publish(test: TestContext) {
  const files: Record<string, string> = { [`/${NAME}`]: 'served', '/SHA256SUMS': listOf('served') };
  const server = createServer(({ url = '' }, response) => {
    if (/^\/(moved|loop)\//.test(url)) response.writeHead(302, { location: url.replace('/moved', '') }).end();
    else response.writeHead(url in files ? 200 : 404).end(files[url]);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const folder = await mkdtemp(join(tmpdir(), 'skep-download-'));
  test.after(async () => {
    server.close();
    await rm(folder, { recursive: true });
  });
  const path = join(folder, NAME);
  const terminal = { ...processTerminal(), writeOut: () => undefined };
  const fetch = (url: string | undefined, checksums?: string, name = NAME) =>
    fetchPackage(terminal, { url, checksums }, name, path).catch(describeError);
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, folder, path, fetch };
}

describe('the download of the package for servers', () => {
  it('follows redirects, and replaces another file of that name', async (test) => {
    const { url, path, fetch } = await publish(test);
    await writeFile(path, 'outdated');
    assert.equal(await fetch(undefined), false);
    assert.equal(await fetch(`${url}/moved`), true);
    assert.equal(await readFile(path, 'utf8'), 'served');
  });

  it('is not repeated if the client knows the checksum', async (test) => {
    const { url, path, fetch } = await publish(test);
    await writeFile(path, 'kept');
    assert.equal(await fetch(`${url}/nothing`, listOf('kept')), true);
  });

  it("trusts the client's checksum instead of the server's, and keeps no wrong file", async (test) => {
    const { url, folder, fetch } = await publish(test);
    assert.match(String(await fetch(url, listOf('published'))), /has the wrong checksum/);
    assert.deepEqual(await readdir(folder), []);
  });

  it('says why it fails', async (test) => {
    const { url, fetch } = await publish(test);
    assert.match(String(await fetch(`${url}/nothing`)), /nothing\/SHA256SUMS.*status 404.*--package/s);
    assert.match(String(await fetch(`${url}/loop`)), /status 302/);
    assert.match(String(await fetch('no address')), /cannot download no address.*SKEP_PACKAGES_URL/s);
    assert.match(String(await fetch(url, '', 'skep_1.0.0_arm64.deb')), /has no package skep_1.0.0_arm64/);
  });
});
