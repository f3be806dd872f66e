import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { ENTRANCES, gateRule } from './gate-rule.ts';
import { repositoryRoot, sourceFile } from './repository.ts';

const count = (path: string, text: string): number => gateRule([sourceFile(path, text)]).length;

describe('the rule for the gate', () => {
  it('lets only entrances make a call', () => {
    assert.equal(count('agent/volumes/a.ts', 'const call = createCall(caller, arrival);'), 1);
    assert.equal(count('docker-api/server/docker-server.ts', 'const call = createCall(caller, arrival);'), 0);
    assert.equal(count('manager/a.ts', 'const call = { signal } as Call;'), 1);
    assert.equal(count('manager/a.ts', 'handle({ ...call, caller: root });'), 1);
  });

  it('finds servers and handlers beside the gate', () => {
    const serve = "import {\n  connect,\n  serve,\n} from '../../proto/rpc.ts';\n";
    assert.equal(count('daemon/engine/a.ts', serve), 1);
    assert.equal(count('daemon/cluster/cluster-port.ts', `${serve}serve(server, table, handlers);`), 1);
    assert.equal(count('daemon/cluster/cluster-port.ts', `${serve}serve(server, table, admit(table));`), 0);
    assert.equal(count('daemon/entrances/a.ts', "import { a } from '../calls/a.ts';"), 1);
    assert.equal(count('daemon/entrances/a.ts', "import type { A } from '../calls/a.ts';"), 0);
    assert.equal(count('daemon/entrances/a.ts', "manager.answerControl('saveBackup');"), 1);
    assert.equal(count('daemon/skepd.ts', 'open(handlers as GuardedNode);'), 1);
  });

  it('names entrances that exist', () => {
    assert.deepEqual(
      ENTRANCES.filter((path) => !existsSync(join(repositoryRoot(), path))),
      [],
    );
  });
});
