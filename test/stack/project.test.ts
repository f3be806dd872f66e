import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { projectServices } from './reading.ts';

/** Returns the container of a service `web` with additional lines. */
function container(...lines: readonly string[]) {
  const body = ['image: x', ...lines].map((line) => `    ${line}\n`).join('');
  const [service] = projectServices(`services:\n  web:\n${body}  Db: {image: x}\n`);
  assert.ok(service !== undefined);
  return service.spec;
}

describe('a service of a project', () => {
  it('uses deploy.restart_policy instead of the older key restart', () => {
    const policy = 'deploy: {restart_policy: {condition: any}}';
    assert.equal(container('restart: "no"', policy).restart.name, 'always');
    assert.equal(container('restart: unless-stopped').restart.name, 'unless-stopped');
  });

  it('runs only its command if the entrypoint is empty', () => {
    const { command, args } = container('entrypoint: []', 'command: [ls, -l]').container;
    assert.deepEqual([command, args], [['ls', '-l'], []]);
    const withEntrypoint = container('command: [ls, -l]').container;
    assert.deepEqual([withEntrypoint.command, withEntrypoint.args], [[], ['ls', '-l']]);
  });

  it('can join namespaces of a service whose name has capital letters', () => {
    const { pidMode, ipcMode } = container('pid: "service:Db"', 'ipc: HOST').container;
    assert.deepEqual([pidMode, ipcMode], ['container:shop-Db-1', 'host']);
  });
});
