import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseDaemonOptions, parseGenericDevices } from '../../../daemon/options/options.ts';
import { parseNodeResources } from '../../../lib/services/generic-resource.ts';

const RESOURCES = parseNodeResources(['GPU=UUID1', 'GPU=UUID2', 'SSD=2']);

describe('the devices of a generic resource', () => {
  it('must belong to a named resource of the node', () => {
    assert.deepEqual(
      parseGenericDevices(['GPU=UUID1:/dev/nvidia0,/dev/nvidiactl', 'GPU=UUID2:/dev/dri'], RESOURCES),
      [
        { kind: 'GPU', name: 'UUID1', paths: ['/dev/nvidia0', '/dev/nvidiactl'] },
        { kind: 'GPU', name: 'UUID2', paths: ['/dev/dri'] },
      ],
    );
  });

  for (const [text, message] of [
    ['GPU=UUID1', /expected KIND=NAME/],
    ['GPU=UUID3:/dev/x', /the node has no generic resource GPU=UUID3/],
    ['SSD=2:/dev/x', /only a named resource/],
    ['GPU=UUID1:dev', /expected absolute paths/],
    ['GPU=UUID1:/dev/x,', /expected absolute paths/],
  ] as const) {
    it(`cannot be "${text}"`, () => assert.throws(() => parseGenericDevices([text], RESOURCES), message));
  }

  it('are set with options of the daemon', () => {
    const words = ['--node-generic-resource', 'GPU=UUID1', '--node-generic-resource', 'SSD=2'];
    const options = parseDaemonOptions([
      'node',
      'skepd',
      ...words,
      '--generic-device',
      'GPU=UUID1:/dev/null',
    ]);
    assert.deepEqual(options.genericResources, [
      { kind: 'GPU', name: 'UUID1', count: 1 },
      { kind: 'SSD', count: 2 },
    ]);
    assert.deepEqual(options.genericDevices, [{ kind: 'GPU', name: 'UUID1', paths: ['/dev/null'] }]);
    const plain = parseDaemonOptions(['node', 'skepd']);
    assert.deepEqual([plain.genericResources, plain.genericDevices], [[], []]);
  });
});
