import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { sampleService } from '../cli/sample-objects.ts';
import { createWriteLedger } from './write-ledger.ts';

const web = (replicas: number) => sampleService({ name: 'web', replicas: String(replicas) });

describe('the write ledger', () => {
  it('reports a missing service after its creation was acknowledged', () => {
    const ledger = createWriteLedger();
    ledger.asked('web', web(1).spec);
    ledger.acknowledged('web', web(1).spec);
    assert.deepEqual(ledger.compare([web(1)]), []);
    assert.match(ledger.compare([]).join(), /web is missing/);
  });

  it('reports a lost change that was acknowledged', () => {
    const ledger = createWriteLedger();
    ledger.acknowledged('web', web(1).spec);
    ledger.asked('web', web(2).spec);
    ledger.acknowledged('web', web(2).spec);
    assert.match(ledger.compare([web(1)]).join(), /web is 1 replicas.*expected 2 replicas/);
  });

  it('accepts both results of an unacknowledged change, and then expects the observed one', () => {
    for (const outcome of [1, 2]) {
      const ledger = createWriteLedger();
      ledger.acknowledged('web', web(1).spec);
      ledger.asked('web', web(2).spec);
      assert.deepEqual(ledger.compare([web(outcome)]), []);
      assert.match(ledger.compare([web(3 - outcome)]).join(), /web is/);
    }
  });

  it('reports a service that exists after its removal was acknowledged', () => {
    const ledger = createWriteLedger();
    ledger.acknowledged('web', web(1).spec);
    ledger.asked('web', null);
    ledger.acknowledged('web', null);
    assert.deepEqual(ledger.compare([]), []);
    assert.match(ledger.compare([web(1)]).join(), /expected missing/);
  });
});
