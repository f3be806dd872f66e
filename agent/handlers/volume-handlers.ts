import { randomBytes } from 'node:crypto';
import type { Membership } from '../../daemon/cluster/membership.ts';
import type { Engine } from '../../daemon/engine/engine.ts';
import { failedPrecondition } from '../../lib/errors.ts';
import { ANONYMOUS_VOLUME_LABEL, passesLabelTest } from '../../lib/text/labels.ts';
import { LOCAL_DRIVER } from '../../lib/validation/volume-driver.ts';
import type { VolumeMessage } from '../../proto/messages.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { localMethods } from '../../proto/services.ts';
import { isLocalContainerId } from '../containers/standalone/core/container-record.ts';
import { isAnonymous, isBeingReceived } from '../volumes/core/volume-record.ts';
import { neededVolumes, pruneVolumes, removeNamedVolume } from '../volumes/volume-claims.ts';
import type { Volume } from '../volumes/volume-table.ts';

/** The number of random bytes in a generated volume name, as in Docker. */
const RANDOM_NAME_BYTES = 32;

function toMessage(volume: Volume): VolumeMessage {
  const {
    taskId: _,
    begun: _begun,
    isOfService: _isOfService,
    options = {},
    driver = LOCAL_DRIVER,
    ...fields
  } = volume;
  return { ...fields, options, driver, scope: 'local', anonymous: isAnonymous(volume) };
}

/**
 * Throws FAILED_PRECONDITION if task containers exist while the node is locked or not in a cluster. The node then does
 * not know which volumes and images these containers use, so it must not remove any. `kind` is `volume` or `image`.
 */
export async function requireUsageKnown(
  { executor }: Pick<Engine, 'executor'>,
  membership: Pick<Membership, 'active'>,
  kind: string,
): Promise<void> {
  if (membership.active() !== null) return;
  // Standalone containers are no obstacle, because the node always knows what they use.
  if ((await executor.list()).every(({ id }) => isLocalContainerId(id))) return;
  throw failedPrecondition(
    `cannot remove ${kind}s yet: this node does not know which ${kind}s its running containers use`,
    { help: 'try again when the manager is unlocked, or when the node has joined its swarm' },
  );
}

export function volumeHandlers(engine: Engine, membership: Membership) {
  const { volumes } = engine;
  const ofNode = () => ({ volumes, claims: membership.active()?.agent.volumeClaims });
  return {
    createVolume: async ({ name, driver, labels, options }) => {
      const named =
        name === ''
          ? {
              name: randomBytes(RANDOM_NAME_BYTES).toString('hex'),
              labels: { ...labels, [ANONYMOUS_VOLUME_LABEL]: '' },
            }
          : { name, labels };
      return toMessage(await volumes.create({ ...named, driver, options }));
    },
    listVolumes: async () => {
      const needed = await neededVolumes(ofNode());
      // Hide volumes that are still being copied to this node.
      const complete = volumes.list().filter((volume) => !isBeingReceived(volume));
      return {
        volumes: complete.map((volume) => ({
          ...toMessage(volume),
          ...(needed.has(volume.name) && { isNeeded: true }),
        })),
      };
    },
    inspectVolume: async ({ reference }) => toMessage(volumes.inspect(reference)),
    removeVolume: async ({ reference, force }) => {
      await requireUsageKnown(engine, membership, 'volume');
      await removeNamedVolume(ofNode(), reference, force);
      return {};
    },
    pruneVolumes: async ({ all, labels }) => {
      await requireUsageKnown(engine, membership, 'volume');
      const matches = (volume: Volume) => labels.every((test) => passesLabelTest(volume.labels, test));
      return pruneVolumes(ofNode(), { all, matches });
    },
  } satisfies Partial<Handlers<typeof localMethods>>;
}
