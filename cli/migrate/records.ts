// A migration is stored as a config of Docker's swarm, so any machine can continue it, also while Skep is away.

import { gunzipSync, gzipSync } from 'node:zlib';
import { failedPrecondition, ignoreNotFound } from '../../lib/errors.ts';
import { MIGRATION_LABEL } from '../../lib/text/labels.ts';
import type { DockerFile } from './core/docker-objects.ts';
import { type Migration, type Move, STEPS, type Step } from './core/record.ts';
import type { Session } from './session.ts';
import { persistently } from './waiting.ts';

const FORMAT = 1;

export async function readMigrations({ manager }: Session): Promise<readonly Migration[]> {
  const configs = await manager.engine.get<DockerFile[]>('/configs', { label: [MIGRATION_LABEL] });
  return configs.map(({ ID, Spec }) => {
    const { format, move } = JSON.parse(gunzipSync(Buffer.from(Spec.Data ?? '', 'base64')).toString());
    const step = STEPS.find((known) => known === Spec.Labels?.[MIGRATION_LABEL]);
    if (format === FORMAT && step !== undefined) return { ...move, id: ID, step };
    throw failedPrecondition(`a later version of skep wrote Docker's config ${Spec.Name}`, {
      help: 'continue with that version',
    });
  });
}

export async function beginMigration({ manager }: Session, move: Move): Promise<Migration> {
  const step = 'stopping';
  const { ID } = await manager.engine.post<{ ID: string }>('/configs/create', {
    Name: `skep-migration-${move.services[0]?.docker.ID}`,
    Labels: { [MIGRATION_LABEL]: step },
    Data: gzipSync(JSON.stringify({ format: FORMAT, move })).toString('base64'),
  });
  return { ...move, id: ID, step };
}

export async function advance(
  { manager: { engine } }: Session,
  migration: Migration,
  step: Step,
): Promise<Migration> {
  const path = `/configs/${migration.id}`;
  await persistently(async () => {
    const { Version, Spec } = await engine.get<DockerFile>(path);
    await engine.post(`${path}/update?version=${Version.Index}`, {
      ...Spec,
      Labels: { [MIGRATION_LABEL]: step },
    });
  });
  return { ...migration, step };
}

export function endMigration({ manager }: Session, { id }: Migration): Promise<void> {
  return persistently(() => manager.engine.remove(`/configs/${id}`).catch(ignoreNotFound));
}
