import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { CREATE_FLAGS, UPDATE_FLAGS } from '../../../cli/commands/service/core/service-flags.ts';
import { flagNameOf } from '../../../lib/settings/setting.ts';
import { SETTINGS } from '../../../lib/settings/table.ts';
import { projectRoot } from '../../../platform/project.ts';
import { readContract } from '../../../proto/generator/contract.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';

const { messages } = await readContract(join(projectRoot(), 'proto'));

/** Returns the paths of all fields that are no messages themselves, also those in the items of lists. */
function leavesOf(message: string): readonly string[] {
  const fields = messages.find(({ name }) => name === message)?.fields ?? [];
  return fields.flatMap(({ name, type }) => {
    const inner = leavesOf(type);
    return inner.length === 0 ? [name] : inner.map((path) => `${name}.${path}`);
  });
}

/** The container, limits and reservations of a sidecar have the rows of the task. */
const FIELDS = leavesOf('ServiceSpec').map((path) =>
  path.replace(/^task\.sidecars\.items\.(?=container|limits|reservations)/, 'task.'),
);

const heldPaths = SETTINGS.flatMap(
  ({ path, holds }) => holds?.split(' ').map((name) => `${path}.${name}`) ?? [path],
);

describe('the table of settings', () => {
  it('has a row for each field of a service', () => {
    assert.ok(FIELDS.includes('task.container.mounts.driver.name'));
    const missing = FIELDS.filter((path) => !heldPaths.includes(path));
    assert.deepEqual(
      missing,
      [],
      'add a row in lib/settings/, or add the field to "holds" of the row of its list',
    );
  });

  it('has no row without a field', () => {
    const isField = (path: string) => FIELDS.some((field) => `${field}.`.startsWith(`${path}.`));
    assert.deepEqual(
      heldPaths.filter((path) => !isField(path)),
      [],
    );
  });

  it('has each flag and key once, and only formats that exist', () => {
    for (const names of [SETTINGS.map(flagNameOf), SETTINGS.map(({ key = '' }) => key)]) {
      assert.deepEqual(
        names.filter((name, index) => name !== '' && names.indexOf(name) !== index),
        [],
      );
    }
    assert.deepEqual(
      SETTINGS.filter(({ since = 0 }) => since > LOG_FORMAT),
      [],
    );
  });

  it('gives each of its flags to the commands once, with a help', () => {
    for (const [command, flags] of [
      ['create', CREATE_FLAGS],
      ['update', UPDATE_FLAGS],
    ] as const) {
      const declared = flags.flatMap(({ create }) => create);
      for (const { flag, only = command } of SETTINGS.filter((setting) => setting.flag !== undefined)) {
        const found = declared.filter(({ declaration, help }) => declaration === flag && help !== '');
        assert.equal(found.length, only === command ? 1 : 0, `${command} ${flag}`);
      }
    }
  });

  it('is not loaded by skep service ls', () => {
    const folder = join(projectRoot(), 'dist/cli/program');
    const names = readdirSync(folder).filter((name) => name.endsWith('.cjs'));
    const withText = (text: string) =>
      names.filter((name) => readFileSync(join(folder, name), 'utf8').includes(text));
    const withTable = withText('Requests per client');
    const ofList = withText('"List services"').filter((name) => name.endsWith('.list.cjs'));
    assert.deepEqual([withTable.length > 0, ofList.length], [true, 1]);
    assert.deepEqual(
      ['main.cjs', ...ofList].filter((name) => withTable.includes(name)),
      [],
    );
  });
});
