import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { duringSuite } from '../../../harness/during-suite.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { compilerSkipReason, startNodeWithKeeper, type TestNode } from './test-node.ts';

const LINGER_MICROSECONDS = 300_000;
const range = [{ inside: 0, outside: 100_000, count: 65_536 }];

/** Starts a keeper whose first stage exits slowly after it has reported the second stage. */
function startLingeringNode(): Promise<TestNode> {
  const header = join(makeFolder(), 'linger.h');
  writeFileSync(
    header,
    `#include <unistd.h>
#include <stdnoreturn.h>
static inline noreturn void linger(int code) { (void)usleep(${LINGER_MICROSECONDS}); _exit(code); }
#define _exit linger
`,
  );
  return startNodeWithKeeper(`-include ${header} -Wno-error`, /\b_exit\(/);
}

describe('a container with mapped users whose first stage exits slowly', {
  skip: compilerSkipReason,
}, () => {
  const node = duringSuite(startLingeringNode);

  it('has started if its program exits earlier', async () => {
    for (const [id, extra] of Object.entries({ plain: {}, terminal: { tty: true } })) {
      const run = await node.run(id, 'echo hello; exit 4', {
        idMap: { users: range, groups: range },
        ...extra,
      });
      assert.equal(run.exitCode, 4);
      assert.match(run.output, /^hello\r?\n$/);
    }
  });

  it('has not started if its program is missing', async () => {
    const request = node.request('nothing', ['no-such'], { idMap: { users: range, groups: range } });
    await assert.rejects(node.executor.start(request), /"no-such": executable file not found/);
    assert.deepEqual(
      (await node.executor.list()).filter((state) => state.id === 'nothing'),
      [],
    );
  });
});
