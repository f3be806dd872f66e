import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createRootControl } from '../../../manager/ca/rotate-root.ts';
import { controlHandlers } from '../../../manager/calls/control-handlers.ts';
import { systemRandom } from '../../../platform/system-clock.ts';
import { LOG_FORMAT } from '../../../proto/log-format.ts';
import { withDaemon } from '../../cli/daemon-double.ts';
import { CLUSTER, openApi } from '../api/api-store.ts';
import { node } from '../api/cluster-samples.ts';
import {
  accountsOf,
  addressesOf,
  alertsOf,
  certificatesOf,
  repositoriesOf,
  volumesOf,
} from './volumes-of.ts';

describe('the revisions of a service', () => {
  it('can be listed, compared, planned and restored', async () => {
    const manager = node('m1', { spec: { role: 'manager' }, description: { logFormat: LOG_FORMAT } });
    const { api, store } = await openApi(...CLUSTER, manager);
    const root = createRootControl({ store, nowMs: Date.now, random: systemRandom, log: () => undefined });
    const control = controlHandlers({
      volumes: volumesOf(store),
      certificates: certificatesOf(store),
      repositories: repositoriesOf(),
      alerts: alertsOf(store),
      addresses: addressesOf(store),
      accounts: accountsOf(store),
      ...{ api, root, store },
      logBroker: () => assert.fail('nobody asked for logs'),
      dispatcher: () => assert.fail('nobody asked for connections'),
      resolve: () => assert.fail('the nodes have the image'),
    });
    await withDaemon({ control }, async ({ run }) => {
      const skep = async (line: string, exitCode = 0): Promise<string> => {
        const result = await run(line.split(' '));
        assert.equal(result.exitCode, exitCode, `${line}: ${result.stderr}`);
        return result.stdout;
      };
      await skep('service create --detach --name web --no-resolve-image web:1 one');
      await skep('service update --detach --args two web');
      await skep('service update --detach --label-add tier=front web');
      const history = 'service history --format {{.Revision}}:{{.By}}:{{.Image}}:{{.Current}} web';
      assert.equal(await skep(history), '3:m1:web:1:true\n2:m1:web:1:false\n1:m1:web:1:false\n');
      assert.match(await skep('service diff web', 1), /^FIELD .*\nService labels +tier=front\n$/);
      assert.match(await skep('service diff web 1 2', 1), /\nArguments +one +two\n$/);
      assert.match(await skep('service plan rollback --to 1 web', 1), /Arguments +two +one/);
      const planned = 'service plan update --before-deploy ./migrate --after-deploy ./announce';
      assert.match(
        await skep(`${planned} --args three web`, 1),
        /\n\.\/migrate runs once before .*\n\.\/announce runs once when .*\nTasks: 1 is replaced/,
      );
      assert.doesNotMatch(await skep(`${planned} --label-add tier=back web`, 1), /runs once/);
      assert.match(
        await skep('service plan create --name other --no-resolve-image --after-deploy ./announce web:1', 1),
        /\n\.\/announce runs once when all tasks have the new version\.\n/,
      );
      assert.equal(store.view().revisions.size, 3);
      await skep('service rollback --detach --to 1 web');
      assert.match(await skep('service diff web 1 4'), /no differences/);
      await skep('service rollback --detach --to 7 web', 1);
      await skep('service rm web');
    });
  });
});
