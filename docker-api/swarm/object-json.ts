import type { Meta, Network } from '../../lib/domain/objects.ts';
import { timeText } from '../json/time-text.ts';

export type Json = Readonly<Record<string, unknown>>;

/** The networks of the cluster by ID, for the prefix lengths of addresses. */
export type NetworksById = ReadonlyMap<string, Network>;

export function metaJson({ id, version, createdAtMs, updatedAtMs }: Meta): Json {
  return {
    ID: id,
    Version: { Index: version },
    CreatedAt: timeText(createdAtMs),
    UpdatedAt: timeText(updatedAtMs),
  };
}
