import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { renderEncryptionTable } from '../../../agent/network/encryption/core/encryption-ruleset.ts';
import { MESH_FAMILIES } from '../../../agent/network/mesh/core/mesh-family.ts';
import { planMesh } from '../../../agent/network/mesh/core/mesh-plan.ts';
import { renderTable } from '../../../agent/network/mesh/core/mesh-ruleset.ts';
import { projectRoot } from '../../../platform/project.ts';
import { aptOptionsOf, obtainPackage } from '../packages.ts';
import { skip } from './skip.ts';

/** Its nft is version 0.9.8. The oldest that Skep supports is 1.0.2, of Ubuntu 22.04. */
const RELEASE = 'bullseye';
/** The program and the libraries that have to be of the same version. */
const PACKAGES = ['nftables', 'libnftables1', 'libnftnl11'];
const NAMESPACES = ['--fork', '--pid', '--mount-proc', '--kill-child', '--net', '--mount'];
const TIMEOUT_MS = 300_000;
const EMPTY_STATE = { peers: [], networks: [], backends: [], balancers: [] };

describe('the nft of Debian 11', { skip }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'skep-old-nft-'));
  after(() => rmSync(folder, { recursive: true, force: true }));

  before(() => {
    const cache = join(projectRoot(), 'build', 'vm');
    const options = aptOptionsOf(cache, RELEASE);
    if ('why' in options) throw new Error(options.why);
    const [program = '', ...libraries] = PACKAGES.map((name) => {
      const unpacked = obtainPackage(cache, `${name}-${RELEASE}`, name, options);
      return typeof unpacked === 'string' ? unpacked : assert.fail(unpacked.why);
    });
    const paths = libraries.map((each) => join(each, 'usr/lib/x86_64-linux-gnu')).join(':');
    const script = `#!/bin/sh\nLD_LIBRARY_PATH=${paths} exec ${join(program, 'usr/sbin/nft')} "$@"\n`;
    writeFileSync(join(folder, 'nft'), script, { mode: 0o755 });
  });

  /** Runs a program in new namespaces, with the old `nft` in PATH. */
  const run = (...words: readonly string[]) => {
    const env = { ...process.env, PATH: `${folder}${delimiter}${process.env.PATH}` };
    return spawnSync('unshare', [...NAMESPACES, ...words], { encoding: 'utf8', timeout: TIMEOUT_MS, env });
  };

  const check = (rules: string) => {
    writeFileSync(join(folder, 'rules'), rules);
    return run('nft', '--check', '--file', join(folder, 'rules'));
  };

  for (const family of MESH_FAMILIES) {
    it(`accepts all rules except maps to an address and a port (${family})`, () => {
      const rules = renderTable(planMesh(EMPTY_STATE, { nodeId: 'node', dataPathPort: 4789 })[family]);
      assert.match(check(rules).stderr, /datatype mismatch, expected concatenation/);
      const withoutPorts = rules.replaceAll(/: (ip6? daddr) \. th dport;/g, ': $1;');
      assert.deepEqual([check(withoutPorts).stderr, withoutPorts === rules], ['', false]);
    });
  }

  it('accepts the rules of encryption', () => {
    const networks = { subnets: ['10.0.1.0/24'], subnets6: ['fd00::/64'] };
    const view = { ...networks, stage: 'required', innerAddress: '247.83.0.1' } as const;
    assert.equal(check(renderEncryptionTable(view, { dataPathPort: 4789, transferPort: 7946 })).stderr, '');
  });

  it('stops the daemon with an error', () => {
    const [data, sockets] = ['data', 'run'].map((name) => join(folder, name)) as [string, string];
    for (const path of [data, sockets]) mkdirSync(path);
    const skepd = join(projectRoot(), 'bin', 'skepd');
    const { status, stderr } = run(skepd, '--data-root', data, '--run-root', sockets);
    assert.equal(status, 1);
    assert.match(stderr, /^skepd: nft 0\.9\.8 is older than 1\.0\.2 and rejects .*Debian 12.*\n$/);
  });

  it('is reported by `skep system check`, with the consequences', () => {
    const missingDaemon = ['--host', `unix://${join(folder, 'skep.sock')}`];
    const { status, stdout } = run(join(projectRoot(), 'bin', 'skep'), ...missingDaemon, 'system', 'check');
    assert.equal(status, 1);
    assert.match(stdout, /^error +firewall +nft 0\.9\.8 .*published ports\n +→ upgrade to /m);
  });
});
