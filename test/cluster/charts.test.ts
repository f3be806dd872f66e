import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { serialize } from 'node:v8';
import { addSample, emptyRings } from '../../agent/history/core/rings.ts';
import { DAY_MS, MINUTE_MS } from '../../lib/text/units.ts';
import { findInit } from '../../playground/boot.ts';
import { readHierarchies } from '../../playground/cgroup.ts';
import { hostPaths } from '../../playground/core/names.ts';
import { execInHost, startHost, stopHost } from '../../playground/playground.ts';
import { openBrowser } from '../dashboard/browser.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { bringUp, eventually, requireSkep, serviceOf, skip } from './test-cluster.ts';

/** Returns the file of a node whose service had up to 600 requests a minute, and errors three hours ago. */
function savedDay(serviceId: string): Uint8Array {
  const rings = emptyRings();
  for (let age = DAY_MS / MINUTE_MS; age > 0; age--) {
    const requests = Math.min(600, Math.round(350 + 300 * Math.cos(age / 150) + 30 * Math.sin(age)));
    const errors = age > 180 && age < 220 ? 30 : 0;
    addSample(rings, {
      atMs: Date.now() - age * MINUTE_MS,
      usage: new Map([[serviceId, { cpus: requests / 1_000, memoryBytes: 1e8 - (age % 500) * 1e5 }]]),
      requests: new Map([
        [serviceId, { requests, errors, responseTimes: [0, 0, requests - errors, 0, errors] }],
      ]),
    });
  }
  return serialize(rings);
}

describe('the charts of a service', { skip }, () => {
  const cluster = duringSuite(() => bringUp('charts', { managers: 1, workers: 1 }));

  it('show what the nodes have measured and saved, and name a node that is away', async (test) => {
    const manage = (line: string) => requireSkep(cluster, 'h1', ...line.split(' '));
    await manage(
      'service create -qd --name web --constraint node.role==manager --domain a.test:8080 --domain-http hello-web:1',
    );
    await manage('service create -qd --name saved --replicas 0 hello-web:1');
    await stopHost(cluster.name, 'h2');
    const init = await findInit(await readHierarchies(), hostPaths(cluster.name, 'h1').cgroup);
    const browser = await openBrowser(['nsenter', `--net=/proc/${init}/ns/net`]);
    test.after(() => browser.close());
    const { page } = browser;
    page.setDefaultTimeout(60_000);
    await page.goto((await manage('dashboard')).trim());
    await page.locator('.column').first().waitFor();
    const charts = page.getByRole('region', { name: 'Charts' });
    const untilShown = (service: string, range: string, pattern: RegExp, before = async () => {}) =>
      eventually(`the charts match ${pattern}`, async () => {
        await before();
        await page.evaluate(`location.hash = '#/services/${service}'`);
        await page.reload();
        await charts.getByRole('button', { name: range }).click();
        await charts.locator('.bar small').waitFor();
        const text = (await charts.textContent()) ?? '';
        return pattern.test(text) ? '' : text;
      });
    await untilShown('saved', 'Day', /Nothing was measured.*the numbers of node h2 are missing/);

    const { id } = await serviceOf(cluster, 'saved');
    await writeFile(join(hostPaths(cluster.name, 'h2').data, 'worker', 'load-history'), savedDay(id));
    await startHost(cluster.name, 'h2');
    await untilShown(
      'saved',
      'Day',
      /highest 600\/minErrors.*highest 30\/minLatency.*CPU.*highest 0.60Memory/,
    );
    for (const width of [1440, 390]) {
      await page.setViewportSize({ width, height: 900 });
      assert.equal(await page.evaluate('document.documentElement.scrollWidth'), width);
    }

    const request = async () => {
      await execInHost(cluster.name, 'h1', ['curl', '-sS', '-H', 'Host: a.test', 'http://127.0.0.1/']);
    };
    await untilShown(
      'web',
      'Hour',
      /Requests.*highest [1-9].*Latency.*highest \d.*Memory.*highest [1-9]/,
      request,
    );
    assert.deepEqual(browser.complaints, []);
  });
});
