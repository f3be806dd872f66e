// Takes the stacks of cluster-examples/clustered, with a writer, through all that can happen to their members:
// `node dist/test/cluster/clustered/main.js [--programs etcd,redis] [--events update,reboot]`.

import assert from 'node:assert/strict';
import { parseArgs } from 'node:util';
import { bringUp, eventually } from '../test-cluster.ts';
import { EVENTS, type TrialEvent } from './events.ts';
import { checkMembers, type Members, markFolder, membersOf, whileWriting } from './members.ts';
import { PROGRAMS } from './programs.ts';

function chosen<Item extends { readonly name: string }>(
  items: readonly Item[],
  names?: string,
): readonly Item[] {
  const find = (name: string) =>
    items.find((item) => item.name === name) ?? assert.fail(`unknown name ${name}`);
  return names?.split(',').map(find) ?? items;
}

async function form(members: Members): Promise<void> {
  await members.install();
  await members.deploy();
  for (const { task } of members.all) await markFolder(members, task);
  await eventually('the client is prepared', () =>
    members.exec('db_client', `${members.program.prepare} >&2`),
  );
}

async function goThrough(members: Members, events: readonly TrialEvent[]): Promise<void> {
  const acknowledged: string[] = [];
  for (const { name, happen, stopsWriter } of [
    { name: 'deploy', happen: form, stopsWriter: true },
    ...events,
  ]) {
    const startMs = Date.now();
    if (stopsWriter) await happen(members);
    await whileWriting(members, acknowledged, async () => {
      if (!stopsWriter) await happen(members);
      await members.awaitUp();
    });
    await checkMembers(members, acknowledged);
    const seconds = Math.round((Date.now() - startMs) / 1_000);
    console.log(
      `${members.program.name}, ${name}: one cluster with all ${acknowledged.length} values, ${seconds} s`,
    );
  }
}

const { values } = parseArgs({ options: { programs: { type: 'string' }, events: { type: 'string' } } });
const events = chosen(EVENTS, values.events);
for (const program of chosen(PROGRAMS, values.programs)) {
  const cluster = await bringUp(program.name, { managers: 1, workers: 2 });
  const members = membersOf(cluster, program);
  try {
    await goThrough(members, events);
  } catch (thrown) {
    process.exitCode = 1;
    const state = 'skep stack logs --tail 40 db 2>&1 || true; skep stack ps --no-trunc db; skep volume ls';
    console.log(await members.run(state).catch(String), thrown);
  } finally {
    await cluster.close();
  }
}
