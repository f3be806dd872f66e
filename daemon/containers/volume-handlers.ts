import { randomBytes } from 'node:crypto';
import { isLocalContainerId } from '../../agent/container/core/container-record.ts';
import { isAnonymous, isArriving } from '../../agent/volume/core/volume-record.ts';
import type { Volume } from '../../agent/volume/volume-store.ts';
import { SkepError } from '../../lib/errors.ts';
import { ANONYMOUS_VOLUME_LABEL, passesLabelTest } from '../../lib/text/labels.ts';
import { LOCAL_DRIVER } from '../../lib/validation/volume-driver.ts';
import type { VolumeMessage } from '../../proto/messages.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { localMethods } from '../../proto/services.ts';
import type { Membership } from '../cluster/membership.ts';
import type { Engine } from '../engine.ts';

/** The length of Docker's generated names. */
const RANDOM_NAME_BYTES = 32;

type VolumeHandlers = Pick<
  Handlers<typeof localMethods>,
  'createVolume' | 'listVolumes' | 'inspectVolume' | 'removeVolume' | 'pruneVolumes'
>;

function toMessage(volume: Volume): VolumeMessage {
  const { taskId: _, begun: _begun, options = {}, driver = LOCAL_DRIVER, ...shown } = volume;
  return { ...shown, options, driver, scope: 'local', anonymous: isAnonymous(volume) };
}

/**
 * Throws FAILED_PRECONDITION while the node waits for its unlock key or cluster, because containers of unknown tasks
 * may use the object to remove. `what` is `volume` or `image`.
 */
export async function requireKnownUsers(
  { executor }: Pick<Engine, 'executor'>,
  membership: Pick<Membership, 'active'>,
  what: string,
): Promise<void> {
  if (membership.active() !== null) return;
  // The users of standalone containers' volumes are always known.
  if ((await executor.list()).every(({ id }) => isLocalContainerId(id))) return;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `cannot remove a ${what} yet: this node does not know which ${what}s its running containers use`,
    { help: 'try again when the manager is unlocked, or when the node has joined its swarm' },
  );
}

export function volumeHandlers(engine: Engine, membership: Membership): VolumeHandlers {
  const { volumes } = engine;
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
    // Unfinished copies are of no use to anybody yet.
    listVolumes: async () => ({
      volumes: volumes
        .list()
        .filter((volume) => !isArriving(volume))
        .map(toMessage),
    }),
    inspectVolume: async ({ reference }) => toMessage(volumes.inspect(reference)),
    removeVolume: async ({ reference, force }) => {
      await requireKnownUsers(engine, membership, 'volume');
      await volumes.remove(reference, { force });
      return {};
    },
    pruneVolumes: async ({ all, labels }) => {
      await requireKnownUsers(engine, membership, 'volume');
      const matches = (volume: Volume) => labels.every((test) => passesLabelTest(volume.labels, test));
      return volumes.prune({ all, matches });
    },
  };
}
