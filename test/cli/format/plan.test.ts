import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatDifferences, formatPlan, plannedTask } from '../../../cli/format/plan.ts';

const nameOf = (id: string) => (id === '' ? '' : `host-${id}`);
const move = { serviceName: 'web', slot: 1, fromNodeId: '', toNodeId: '', reason: '' };

describe('a plan', () => {
  it('shows an action for each task, with names of nodes', () => {
    const actions = [
      { ...move, toNodeId: 'a' },
      { ...move, fromNodeId: 'a' },
      { ...move, fromNodeId: 'a', toNodeId: 'a' },
      { ...move, fromNodeId: 'a', toNodeId: 'b' },
      { ...move, fromNodeId: 'a', reason: 'no suitable node' },
    ].map((each) => plannedTask(each, nameOf).action);
    assert.deepEqual(actions, ['start', 'stop', 'replace', 'move', 'wait']);
    assert.equal(plannedTask({ ...move, slot: 0, fromNodeId: 'a' }, nameOf).task, 'web.host-a');
  });

  it('consists of tables and a summary, or JSON', () => {
    const plan = {
      differences: [{ path: 'task.container.image', before: 'web:1', after: 'web:2' }],
      tasks: [plannedTask({ ...move, fromNodeId: 'a', toNodeId: 'b' }, nameOf)],
      commands: [{ when: 'before', command: ['./migrate', 'a b'] } as const],
    };
    const text = formatPlan(plan, undefined);
    assert.match(text, /^Image +web:1 +web:2\n/m);
    assert.match(text, /web\.1 +move +host-a +host-b\n/);
    assert.match(
      text,
      /\n\.\/migrate 'a b' runs once before .* the new version\.\nTasks: 1 moves to another node\.\n$/,
    );
    assert.deepEqual(JSON.parse(formatPlan(plan, 'json')), JSON.parse(JSON.stringify(plan)));
    assert.equal(formatPlan({ differences: [], tasks: [], commands: [] }, undefined), 'No changes.\n');
  });

  it('does not mistake the fields of a node for those of a service', () => {
    const plan = {
      differences: [{ path: 'labels.disk', before: undefined, after: 'ssd' }],
      tasks: [],
      commands: [],
    };
    assert.match(formatPlan(plan, undefined, 'node'), /^labels\.disk +ssd$/m);
  });

  it('shows only the changed fields of a sidecar', () => {
    const sidecars = (image: string) => ({ items: [{ name: 'proxy', container: { image, args: ['run'] } }] });
    const change = { path: 'task.sidecars', before: sidecars('proxy:1'), after: sidecars('proxy:2') };
    const text = formatDifferences([change]);
    assert.match(text, /^Sidecar proxy: image +proxy:1 +proxy:2$/m);
    assert.doesNotMatch(text, /run/);
  });

  it('shows the version of a secret, but not its content', () => {
    const key = { id: 'f', name: 'key', target: 'key', uid: '0', gid: '0', mode: 0o444 };
    const path = 'task.container.secrets';
    const changes = [
      { path: `${path}.items`, before: [key], after: [{ ...key, id: 'f.2', version: 2, mode: 0o400 }] },
      { path, before: undefined, after: { items: [{ ...key, version: 1, fixed: true }] } },
      { path, before: { items: [{ ...key, onChange: 'signal', signal: 'HUP' }] }, after: undefined },
    ];
    const place = 'key → /run/secrets/key';
    const rows = changes
      .flatMap((change) => formatDifferences([change]).trimEnd().split('\n').slice(1))
      .map((line) => line.split(/ {2,}/).slice(1));
    assert.deepEqual(rows, [
      [place, `${place} (version 2, mode 0400)`],
      [`${place} (always version 1)`],
      [`${place} (on change signal HUP)`],
    ]);
  });
});
