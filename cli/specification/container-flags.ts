import type { ContainerSpec } from '../../lib/domain/container-spec.ts';
import { HEALTH, PROGRAM } from '../../lib/settings/container.ts';
import { PRIVILEGES } from '../../lib/settings/process.ts';
import { flagNameOf } from '../../lib/settings/setting.ts';
import { containerFields } from '../../lib/specification/container-fields.ts';
import { type Flag, valueFlag } from './flag.ts';
import { flagOf } from './setting-flag.ts';

/** The reason for rejecting Docker's Windows flags. */
export const WINDOWS_ONLY = 'it works only with Windows containers';

/** A hidden flag that stores nothing. */
export const ISOLATION_FLAG = valueFlag('--isolation <word>', '', containerFields.isolation);

/** Returns flags of services by their names, for single containers. */
export function sharedFlags(...names: readonly string[]): readonly Flag<ContainerSpec>[] {
  const settings = [...PROGRAM, ...HEALTH, ...PRIVILEGES];
  return names.map((name) => {
    const setting = settings.find((candidate) => flagNameOf(candidate) === name);
    if (setting === undefined) throw new Error(`no setting of containers has the flag --${name}`);
    return flagOf(setting);
  });
}
