// `node dist/test/cluster/protection/protection-run.js [--sequences 300] [--seed 1] [--length 12]` runs the sequences
// of protection.test.ts with consecutive seeds. Exits with 0 if no site became public without a word.
import { parseArgs } from 'node:util';
import { withFolder } from '../../harness/folder.ts';
import { newTally, startWebHost, trySequence } from './sequences.ts';

const { values } = parseArgs({
  options: {
    sequences: { type: 'string', default: '300' },
    seed: { type: 'string', default: '1' },
    length: { type: 'string', default: '12' },
  },
});
const tally = newTally();
let failed = 0;
await withFolder(async (folder) => {
  const host = await startWebHost(folder);
  try {
    for (let index = 0; index < Number(values.sequences); index++) {
      const fault = await trySequence(host, Number(values.seed) + index, Number(values.length), tally);
      if (fault === '') continue;
      failed++;
      console.log(`${fault}\n`);
    }
  } finally {
    await host.close();
  }
});
console.log(`${values.sequences} sequences, ${failed} failed: ${JSON.stringify(tally)}`);
process.exitCode = failed === 0 ? 0 : 1;
