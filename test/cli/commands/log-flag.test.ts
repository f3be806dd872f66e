import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyUpdateFlags, specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import { UsageError } from '../../../cli/usage.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';

const inputs = { environment: {}, files: {} };
const create = (flags: Record<string, string | readonly string[]>) =>
  specOfCreate('web:1', [], { name: 'web', ...flags }, inputs);
const readLogDriver = (flags: Record<string, string | readonly string[]>) =>
  create(flags).task.container.logDriver;
const rotated = { name: 'json-file', options: { 'max-size': '10m', 'max-file': '3' } };

describe('--log-driver and --log-opt', () => {
  it('keep the default of the node if they are not given', () => {
    assert.equal(Object.hasOwn(create({}).task.container, 'logDriver'), false);
    assert.equal(readLogDriver({}), undefined);
  });

  it('set a driver with its options', () => {
    const spec = create({ logDriver: 'json-file', logOpt: ['max-size=10m', 'max-file=3'] });
    assert.deepEqual(spec.task.container.logDriver, rotated);
    validateServiceSpec(spec);
    assert.deepEqual(readLogDriver({ logDriver: 'none' }), { name: 'none', options: {} });
    assert.deepEqual(readLogDriver({ logDriver: 'local' }), { name: 'json-file', options: {} });
  });

  it('select json-file if only options are given', () => {
    assert.deepEqual(readLogDriver({ logOpt: ['max-size=10m', 'max-file=3'] }), rotated);
  });

  it('keep further equals signs in a value', () => {
    assert.deepEqual(readLogDriver({ logDriver: 'tcp', logOpt: ['tag=a=b'] })?.options, { tag: 'a=b' });
  });

  it('change single options of a driver, or replace the driver', () => {
    const before = create({ logDriver: 'json-file', logOpt: ['max-size=10m', 'max-file=3'] });
    const driverAfter = (flags: Record<string, string | readonly string[]>) =>
      applyUpdateFlags(before, flags, inputs).task.container.logDriver;
    assert.deepEqual(driverAfter({}), rotated);
    assert.deepEqual(driverAfter({ logOpt: ['max-file=9'] }), {
      name: 'json-file',
      options: { 'max-size': '10m', 'max-file': '9' },
    });
    assert.deepEqual(driverAfter({ logDriver: 'none' }), { name: 'none', options: {} });
    assert.equal(driverAfter({ logDriver: '' }), undefined);
  });

  it('refuse invalid combinations', () => {
    assert.throws(() => readLogDriver({ logOpt: ['max-size'] }), UsageError);
    assert.throws(() => readLogDriver({ logOpt: ['=10m'] }), UsageError);
    assert.throws(() => readLogDriver({ logDriver: '', logOpt: ['max-size=10m'] }), UsageError);
  });
});
