import { randomBytes } from 'node:crypto';
import { ANONYMOUS_VOLUME_LABEL, passesLabelTest, SNAPSHOT_LABEL } from '../../lib/text/labels.ts';
import { LOCAL_DRIVER } from '../../lib/validation/volume-driver.ts';
import type { VolumeMessage } from '../../proto/messages.ts';
import type { Cancellable } from '../../proto/method.ts';
import type { Handlers } from '../../proto/rpc.ts';
import type { localMethods } from '../../proto/services.ts';
import { type Engine, requireUsageKnown, type SwarmLink } from '../engine.ts';
import { isAnonymous } from '../volumes/core/volume-record.ts';
import { listWithNeeds, pruneVolumes, removeNamedVolume } from '../volumes/volume-claims.ts';
import type { Volume } from '../volumes/volume-table.ts';
import { measureVolumes } from './holdings-handlers.ts';

const MEASURE_TIMEOUT_MS = 120_000;

/** The number of random bytes in a generated volume name, as in Docker. */
const RANDOM_NAME_BYTES = 32;

function toMessage(volume: Volume): VolumeMessage {
  const {
    taskId: _,
    begun: _begun,
    seen: _seen,
    backups: _backups,
    absence: _absence,
    isOfService: _isOfService,
    options = {},
    driver = LOCAL_DRIVER,
    ...fields
  } = volume;
  return { ...fields, options, driver, scope: 'local', anonymous: isAnonymous(volume) };
}

export function volumeHandlers(engine: Engine, membership: SwarmLink) {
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
    listVolumes: async ({ size }) => {
      const listed = (await listWithNeeds(ofNode())).map(({ volume, isNeeded, isKept }) => ({
        ...toMessage(volume),
        ...(isNeeded && { isNeeded }),
        ...(isKept && { isKept }),
      }));
      return { volumes: size === true ? await measureVolumes(listed, Date.now, MEASURE_TIMEOUT_MS) : listed };
    },
    inspectVolume: async ({ reference }) => toMessage(volumes.inspect(reference)),
    removeVolume: async ({ reference, force }) => {
      await requireUsageKnown(engine, membership, 'volume');
      await ofNode().claims?.requireNotHeld(reference);
      await removeNamedVolume(ofNode(), reference, force);
      return {};
    },
    pruneVolumes: async ({ all, labels }) => {
      await requireUsageKnown(engine, membership, 'volume');
      const matches = (volume: Volume) => labels.every((test) => passesLabelTest(volume.labels, test));
      const includesCopies = labels.some((test) => test.split('=')[0] === SNAPSHOT_LABEL);
      return pruneVolumes(ofNode(), { all, matches, includesCopies });
    },
  } satisfies Partial<Handlers<typeof localMethods, Cancellable>>;
}
