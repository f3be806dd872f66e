// A site with PostgreSQL on a replicated volume, behind one address, on three emulated managers that lose power in
// turn: `node dist/test/vm/mirrors/site-run.js`. It prints how long the site took no row each time.

import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST, spareAddress } from '../../../playground/core/names.ts';
import { DOMAIN, sh } from '../../cluster/addresses/scene.ts';
import { IMAGE, provideImage } from '../../cluster/database/database.ts';
import { DATA_FOLDER } from '../../cluster/database/processes.ts';
import { bringUp, eventually, pause, type TestCluster } from '../../cluster/test-cluster.ts';
import type { Guest } from './guest.ts';
import { connectGuest, powerOn, SKEP, SLOW_MS, systemOf } from './swarm.ts';

/** So many requests in a row have to succeed before the site counts as back. */
const STEADY_ROWS = 5;

const PAGE = String.raw`#!/bin/sh
case $QUERY_STRING in
create) statement='create table if not exists written (id uuid primary key default gen_random_uuid())' ;;
write) statement='insert into written default values returning id' ;;
*) statement='select id from written' ;;
esac
rows=$(/usr/lib/postgresql/15/bin/psql -XqAt -c "$statement" \
  'host=db user=postgres password=test sslmode=disable gssencmode=disable connect_timeout=5 tcp_user_timeout=5000') ||
  printf 'Status: 503 No Database\r\n'
printf 'Content-Type: text/plain\r\n\r\n%s\n' "$rows"`;

const STACK = {
  services: {
    db: {
      ...{ image: IMAGE, healthcheck: { disable: true } },
      environment: { POSTGRES_PASSWORD: 'test' },
      volumes: [`data:${DATA_FOLDER}`],
    },
    web: {
      ...{ image: IMAGE, healthcheck: { disable: true }, stop_signal: 'KILL' },
      command: 'busybox httpd -f -p 8080 -h /www',
      configs: [{ source: 'page', target: '/www/cgi-bin/rows', mode: 0o555 }],
      deploy: { mode: 'global' },
      'x-ingress': `${DOMAIN}:8080`,
    },
  },
  configs: { page: { file: '/etc/page' } },
  volumes: { data: { 'x-replicas': { copies: 2, size: '256m' } } },
};

const skepOn = (guest: Guest, line: string) => guest.sh(`${SKEP} ${line}`, SLOW_MS);

/** Each command costs a guest seconds, so it is not repeated at once. */
function untilDone(guest: Guest, line: string): Promise<void> {
  return eventually(line, () =>
    skepOn(guest, line).then(
      () => '',
      (thrown) => pause(5_000).then(() => String(thrown)),
    ),
  );
}

describe('a site whose three servers lose power in turn', () => {
  let cluster: TestCluster;
  let guests: readonly Guest[] = [];
  let address: string;
  const acknowledged: string[] = [];
  const survived = new Set<Guest>();
  const request = (query: string) =>
    sh(
      cluster,
      CLIENT_HOST,
      `curl -ksSf --connect-timeout 2 -m 10 --noproxy '*' -H Host:${DOMAIN} https://${address}/cgi-bin/rows?${query}`,
    );

  /** Returns when the first of the rows was acknowledged. */
  async function writeSteadily(): Promise<number> {
    let timesMs: number[] = [];
    await eventually('the site takes rows', async () => {
      const answer = await request('write').catch(String);
      const isRow = /^[0-9a-f-]{36}$/.test(answer);
      if (isRow) acknowledged.push(answer);
      else await pause(1_000);
      timesMs = isRow ? [...timesMs, Date.now()] : [];
      return timesMs.length >= STEADY_ROWS ? '' : `it answers "${answer}"`;
    });
    return timesMs[0] ?? 0;
  }

  before(async () => {
    cluster = await bringUp('site', { managers: 1, workers: 0 });
    address = spareAddress(cluster.state.subnet);
    await provideImage(cluster);
    const [older, newer] = [systemOf(cluster, undefined), systemOf(cluster, 'trixie')];
    guests = await Promise.all(
      [older, newer, older].map((system, place) => connectGuest(cluster, place, system)),
    );
    const [first = assert.fail(), ...others] = guests;
    await skepOn(first, 'swarm init');
    const token = await skepOn(first, 'swarm join-token -q manager');
    for (const guest of others)
      await untilDone(guest, `swarm join --token ${token} ${first.address} || ${SKEP} node ls`);
    await first.run(
      'printf %s "$page" >/etc/page; printf %s "$stack" >/etc/site.yml',
      { page: PAGE, stack: JSON.stringify(STACK) },
      SLOW_MS,
    );
    await untilDone(first, 'stack deploy --detach --resolve-image never -c /etc/site.yml site');
    await untilDone(first, `address add ${address}`);
    await eventually('the table', () => pause(3_000).then(() => request('create')));
  });
  after(async () => {
    await Promise.all(guests.map((guest) => guest.cutPower()));
    await cluster?.close();
  });

  for (const round of [1, 2, 3]) {
    it(`keeps every row, round ${round}`, async () => {
      const left = guests.filter((guest) => !survived.has(guest));
      const [asked = assert.fail()] = left;
      await untilDone(asked, 'swarm check');
      const devices = await Promise.all(left.map((guest) => guest.read('/proc/drbd')));
      const primary = left.find((_, place) => devices[place]?.includes('ro:Primary'));
      const lost = primary ?? asked;
      await untilDone(asked, `address move ${address} --to ${lost.name}`);
      const role = await skepOn(asked, `node ls --filter name=${lost.name} --format '{{.ManagerStatus}}'`);
      await writeSteadily();
      const lostAtMs = Date.now();
      await lost.cutPower();
      const seconds = ((await writeSteadily()) - lostAtMs) / 1_000;
      const rows = await request('list');
      assert.deepEqual(
        acknowledged.filter((row) => !rows.includes(row)),
        [],
      );
      console.log(
        `${lost.name} (${role}, with the address${primary ? ' and the database' : ''}): back after ${seconds.toFixed(1)} s, with all ${acknowledged.length} rows`,
      );
      survived.add(lost);
      if (survived.size < guests.length) await powerOn(lost);
    });
  }
});
