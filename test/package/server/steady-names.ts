import assert from 'node:assert/strict';
import { resultsOf, STEADY_QUERIES } from '../../cluster/steady-queries.ts';
import { WITH_NODE } from '../../cluster/with-node.ts';
import { waitFor } from './lifecycle.ts';
import { type Machine, runOn } from './machine.ts';

const ADDRESS = '10.77.0.9';

/** Checks that an upgrade replaces the name server, and loses none of 100 queries a second. */
export async function loseNoQuery(machine: Machine, upgrade: () => Promise<void>): Promise<void> {
  const node = WITH_NODE.replace(process.execPath, '/usr/lib/skep/bin/node');
  await runOn(
    machine,
    `skep image import /mnt/web.tar steady:1 && skep network create --driver bridge --subnet 10.77.0.0/24 names &&
    skep run --detach --name steady --network names --ip ${ADDRESS} ${node} steady:1 /node -e '${STEADY_QUERIES}' steady=${ADDRESS}`,
  );
  await runOn(machine, waitFor('[ -n "$(skep logs steady)" ]'));
  const pid = (await runOn(machine, 'pgrep --exact skep-dns')).trim();
  await upgrade();
  await runOn(machine, waitFor(`[ ! -e /proc/${pid} ] && skep service ls`));
  await runOn(machine, 'skep stop -t 60 steady');
  assert.deepEqual(resultsOf(await runOn(machine, 'skep logs steady')), ['ok']);
  await runOn(machine, 'skep rm steady && skep network rm names && skep image rm steady:1');
}
