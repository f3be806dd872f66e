import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { CONTEXT_LEASE_MS } from '../../lib/defaults.ts';
import { cutHost, healHost, killHost, startHost } from '../../playground/playground.ts';
import { bringUp, eventually } from '../cluster/test-cluster.ts';
import { runLine, whyNoDocker } from './docker-cli.ts';

describe('a context without a role on a manager that is cut off', { skip: whyNoDocker() }, () => {
  it('only reads, for a limited time, which a restart does not renew', async (test) => {
    const daemonOptions = ['--docker-tcp', '0.0.0.0:2376'];
    const cluster = await bringUp('cut-context', { managers: 3, workers: 0, daemonOptions });
    test.after(cluster.close);
    // One command has to outlast the lease.
    const timeoutMs = 4 * CONTEXT_LEASE_MS;
    const run = async (line: string, host = 'h3') =>
      (await runLine(cluster, host, `export DOCKER_CONFIG=$PWD/docker; ${line}`, { timeoutMs })).output;
    const answerFor = (name: string) => run(`docker --context ${name} run --rm hello-web:1 echo inside`);
    const awaitAnswer = (name: string, wanted: RegExp) =>
      eventually(`${name} gets ${wanted}`, async () => {
        const answer = await answerFor(name);
        return wanted.test(answer) ? '' : `got ${answer}`;
      });
    for (const name of ['kept', 'stolen']) {
      await run(`skep context export ${name} && docker context import ${name} ${name}.dockercontext`);
      await awaitAnswer(name, /^inside$/);
    }
    await run('docker run -d --name quiet hello-web:1');
    const following = run('docker --context stolen logs -f quiet; echo ended');

    await cutHost(cluster.name, 'h3');
    assert.match(await run('docker --context kept ps'), /quiet/);
    assert.match(await run('skep context rm stolen', 'h1'), /^stolen$/m);
    assert.match(await answerFor('stolen'), /cannot tell whether the context "stolen" was revoked/);
    assert.match(await following, /^ended$/m);
    await killHost(cluster.name, 'h3');
    await startHost(cluster.name, 'h3');
    assert.doesNotMatch(await answerFor('stolen'), /^inside$/);

    await healHost(cluster.name, 'h3');
    await awaitAnswer('kept', /^inside$/);
    assert.match(await answerFor('stolen'), /revoked/);
  });
});
