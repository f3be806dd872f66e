import assert from 'node:assert/strict';
import { it } from 'node:test';
import { authorOf } from '../../../../manager/rules/versions/authors.ts';
import type { Caller } from '../../../../proto/messages.ts';
import { sampleNode } from '../../../cli/sample-objects.ts';
import { nodeCaller } from '../../../samples/call.ts';
import { openApi } from '../../api/api-store.ts';

it('the author of a revision names the caller, the commit and the node of the request', async () => {
  const view = (await openApi(sampleNode('id1', 'm1', true))).store.view();
  const by = (kind: Caller['kind'], name = '', commit?: string) =>
    authorOf(view, { kind, name, nodeId: 'id1' }, commit);
  assert.equal(by('administrator'), 'm1');
  assert.equal(by('user', 'ada'), 'user ada on m1');
  assert.equal(by('user'), 'dashboard on m1');
  assert.equal(by('context', 'ci'), 'context ci on m1');
  assert.equal(by('administrator', '', '0123456789'), 'commit 0123456 on m1');
  assert.equal(by('repository', 'shop', '0123456789'), 'repository shop, commit 0123456 on m1');
  assert.equal(authorOf(view, nodeCaller('id1', 'manager')), 'm1');
  assert.throws(() => by('administrator', '', 'main'), { code: 'INVALID_ARGUMENT' });
});
