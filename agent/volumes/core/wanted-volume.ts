import type { Labels } from '../../../lib/domain/objects.ts';
import type { SecretOf } from '../volume-storage.ts';
import type { Cover } from './cover.ts';

export interface VolumeUser {
  readonly taskId: string;
  /** Returns the content of a secret that is mentioned in the options of a volume; absent for users without secrets. */
  readonly secretOf?: SecretOf;
  /** The name in messages: `web.1.<id>`. */
  readonly name: string;
  /** Reports whether the container was told to stop and has not ended yet; absent = never. */
  readonly isStopping?: () => boolean;
}

export interface WantedVolume {
  readonly name: string;
  /** The path in the container. */
  readonly target: string;
  /** True when the image's content at the target fills an empty volume. */
  readonly copiesImage: boolean;
  /** True for a volume that is removed with its task. */
  readonly anonymous: boolean;
  readonly cover?: Cover;
  /** True when the volume may belong to another container, as with --volumes-from. */
  readonly mayBelongToAnother?: boolean;
  /** True to accept a volume that is still being copied from another node, because the container starts later. */
  readonly mayArrive?: boolean;
  /** The driver and options to create the volume with. An existing volume keeps its driver, as in Docker. */
  readonly driver?: string;
  readonly options?: Labels;
}

/** Why a task cannot start with its volumes yet, and when to check again. */
export interface VolumeWait {
  readonly reason: string;
  readonly untilMs: number;
}
