// `node dist/test/cluster/service-changes/service-changes-run.js [--sequences 300] [--seed N] [--at-once 4]` changes
// services with random sequences of commands, and compares each with the same service created in one step. Exits with 0
// if all are equal.
import { parseArgs } from 'node:util';
import { bringUp, importHelloWeb } from '../test-cluster.ts';
import { prepareNetworks, prepareSite, tryWay, waysOf } from './service-changes.ts';

const { values } = parseArgs({
  options: {
    sequences: { type: 'string', default: '300' },
    seed: { type: 'string', default: String(Math.floor(Math.random() * 2 ** 31)) },
    'at-once': { type: 'string', default: '4' },
  },
});
console.log(`--seed ${values.seed}`);
const ways = [...(await waysOf(Number(values.seed), Number(values.sequences))).entries()];
const cluster = await bringUp('changes', { managers: 1, workers: 1 });
let different = 0;
try {
  await importHelloWeb(cluster, '2');
  await prepareNetworks(cluster);
  await Promise.all(
    Array.from({ length: Number(values['at-once']) }, async (_, row) => {
      const site = await prepareSite(cluster, row);
      for (let next = ways.shift(); next !== undefined; next = ways.shift()) {
        const [number, way] = next;
        const difference = await tryWay(cluster, way, site);
        if (difference !== '') different += 1;
        console.log(difference === '' ? `${number}: the same` : `${number}: ${difference}`);
      }
    }),
  );
  console.log(`${values.sequences} sequences, ${different} differ`);
} finally {
  await cluster.close();
}
process.exitCode = different === 0 ? 0 : 1;
