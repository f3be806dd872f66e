import assert from 'node:assert/strict';
import type { NodeDescription, StoreObject } from '../../../../lib/domain/objects.ts';
import type { ControlApi } from '../../../../manager/api/control-api.ts';
import { createRootControl } from '../../../../manager/ca/rotate-root.ts';
import { controlHandlers } from '../../../../manager/calls/control-handlers.ts';
import type { ReplicatedStore } from '../../../../manager/store/memory-store.ts';
import { systemRandom } from '../../../../platform/system-clock.ts';
import { LOG_FORMAT } from '../../../../proto/log-format.ts';
import { openApi, PRESENT_CLUSTER } from '../../../manager/api/api-store.ts';
import {
  accountsOf,
  addressesOf,
  alertsOf,
  certificatesOf,
  repositoriesOf,
  volumesOf,
} from '../../../manager/calls/volumes-of.ts';
import { type DaemonDouble, withDaemon } from '../../daemon-double.ts';

export const USER = 'admin:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=';

export interface WebSwarm extends DaemonDouble {
  readonly api: ControlApi;
  readonly store: ReplicatedStore;
  /** Runs a command that must succeed, and returns its warnings. */
  skep(...words: readonly string[]): Promise<string>;
  /** Runs a command that must fail and change nothing, and returns its error. */
  refused(...words: readonly string[]): Promise<string>;
  /** Creates a service, and returns the warnings. */
  create(name: string, ...flags: readonly string[]): Promise<string>;
}

/** Returns the flags for Traefik's labels; those with a dot in their name get `traefik.http.` in front. */
export function labelFlags(...labels: readonly string[]): readonly string[] {
  return labels.flatMap((label) => ['--label', `traefik.${/^[^=]*\./.test(label) ? 'http.' : ''}${label}`]);
}

/** Runs command lines against the API of a manager. The nodes `m1`, `w1` and `w2` have HAProxy. */
export async function withWebSwarm(
  descriptions: Readonly<Record<string, Partial<NodeDescription>>>,
  use: (swarm: WebSwarm) => Promise<void>,
): Promise<void> {
  const objects = PRESENT_CLUSTER.map((object): StoreObject => {
    if (object.kind !== 'node' || object.description === undefined) return object;
    const present = { logFormat: LOG_FORMAT, webServer: 'HAProxy 2.6.12', ...descriptions[object.id] };
    return { ...object, description: { ...object.description, ...present } };
  });
  const { api, store } = await openApi(...objects);
  const control = controlHandlers({
    ...{ api, store, volumes: volumesOf(store), certificates: certificatesOf(store) },
    repositories: repositoriesOf(),
    alerts: alertsOf(store),
    addresses: addressesOf(store),
    accounts: accountsOf(store),
    root: createRootControl({ store, nowMs: Date.now, random: systemRandom, log: () => undefined }),
    logBroker: () => assert.fail('nobody asked for logs'),
    dispatcher: () => assert.fail('nobody asked for connections'),
    resolve: () => assert.fail('the nodes have the image'),
  });
  await withDaemon({ control }, (daemon) => {
    const skep = async (...words: readonly string[]) => {
      const { exitCode, stderr } = await daemon.run(words);
      assert.equal(exitCode, 0, stderr);
      return stderr;
    };
    const refused = async (...words: readonly string[]) => {
      const { index } = store.view();
      const { exitCode, stderr } = await daemon.run(words);
      assert.notEqual(exitCode, 0, words.join(' '));
      assert.equal(store.view().index, index);
      return stderr;
    };
    const create = (name: string, ...flags: readonly string[]) =>
      skep('service', 'create', '--detach', '--name', name, ...flags, 'web:1');
    return use({ ...daemon, api, store, skep, refused, create });
  });
}
