import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { containerInspection } from '../../../docker-api/containers/container-inspection.ts';
import { parseContainer } from '../../../docker-api/containers/container-request.ts';
import { fieldsOf } from '../../../docker-api/json/fields.ts';
import { sampleContainer } from '../../cli/commands/container/sample-containers.ts';

type HostConfig = ReturnType<typeof containerInspection>['HostConfig'];

/** Returns the `HostConfig` in the inspection of a container that was created with this one. */
function inspected(hostConfig: object): HostConfig {
  const body = fieldsOf({ Image: 'box', HostConfig: hostConfig });
  const spec = parseContainer('web', body, () => undefined);
  return containerInspection(sampleContainer({ spec })).HostConfig;
}

/** The requested limits, and those in the inspection. */
const CASES: readonly (readonly [what: string, given: object, limits: readonly number[]])[] = [
  ['no limit', {}, [0, 0]],
  ['memory, which allows the same amount of swap', { Memory: 2 ** 26 }, [2 ** 26, 2 ** 27]],
  ['memory without swap', { Memory: 2 ** 26, MemorySwap: 2 ** 26 }, [2 ** 26, 2 ** 26]],
  ['unlimited swap', { Memory: 2 ** 26, MemorySwap: -1 }, [2 ** 26, -1]],
];

describe('the limits in a container inspection', () => {
  for (const [what, given, limits] of CASES) {
    it(`are correct for ${what}`, () => {
      const { Memory, MemorySwap } = inspected(given);
      assert.deepEqual([Memory, MemorySwap], limits);
    });
  }
});
