import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { extname } from 'node:path';
import { describe, it } from 'node:test';

const skip = process.getuid?.() === 0 ? false : 'needs root';
const MODULE = new URL(`../../platform/distant-hosts${extname(import.meta.url)}`, import.meta.url);

/** The kernel sends a dropped first packet again after a second. */
const RULES =
  'table ip t { chain c { type filter hook input priority 0; tcp flags == syn numgen inc mod 1000 0 drop; }; }';
const CLIENT = `
import { connect, createServer } from 'node:net';
import { waitForDistantHosts } from '${MODULE}';
waitForDistantHosts();
const addresses = [{ address: '127.0.0.1', family: 4 }, { address: '::1', family: 6 }];
const lookup = (name, options, answer) => answer(null, addresses);
const end = (text) => process.stdout.write(text, () => process.exit());
createServer().listen(80, '127.0.0.1', () =>
  connect({ host: 'distant.test', port: 80, lookup }, () => end('connected')).on('error', ({ code }) => end(code)));
`;

describe('a host whose first address is slow, and whose last one fails', { skip }, () => {
  it('is reached', () => {
    const node = [process.execPath, ...process.execArgv, '--input-type=module', '-e', CLIENT];
    const script = `ip link set lo up && nft '${RULES}' && exec "$@"`;
    assert.equal(
      execFileSync('unshare', ['-n', 'sh', '-c', script, 'sh', ...node], { encoding: 'utf8' }),
      'connected',
    );
  });
});
