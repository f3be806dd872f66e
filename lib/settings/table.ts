import type { ServiceSpec } from '../domain/objects.ts';
import { CONTAINER_LABELS, HEALTH, LOGGING, NAME_RESOLUTION, PROGRAM, STORAGE } from './container.ts';
import { DEPLOY_COMMANDS } from './deploy-commands.ts';
import { DOMAINS } from './domains.ts';
import { PLACEMENT } from './placement.ts';
import { CONTROL_GROUP, CPU_SHARES, DEVICES, namespaceSettings, PRIVILEGES } from './process.ts';
import { BLUE_GREEN, CANARY } from './release.ts';
import { SCHEDULE } from './schedule.ts';
import { inService, itemsIn, type Setting } from './setting.ts';
import { NETWORK, RESOURCES, RESTARTS, SERVICE_LABELS, TASK } from './task.ts';
import { DISRUPTIONS, ROLLBACKS, UPDATES } from './updates.ts';

export interface Section {
  readonly title: string;
  readonly settings: readonly Setting[];
  /** True if another section has rows with the same titles, so that a diff also names the section. */
  readonly isNamedInDiffs?: true;
}

/** The table of all settings of a service (docs/decisions/0040-table-of-settings.md), in the order of the dashboard. */
export const SECTIONS: readonly Section[] = [
  { title: 'Container', settings: [...inService(PROGRAM), ...TASK] },
  { title: 'Mounts, secrets and configs', settings: inService(STORAGE) },
  { title: 'Network', settings: [...NETWORK, ...inService(NAME_RESOLUTION)] },
  { title: 'Domains', settings: DOMAINS },
  { title: 'Replicas and placement', settings: PLACEMENT },
  { title: 'Limits and reservations', settings: RESOURCES },
  { title: 'Health and restarts', settings: [...inService(HEALTH), ...RESTARTS] },
  { title: 'Updates', settings: UPDATES, isNamedInDiffs: true },
  { title: 'Canary updates', settings: CANARY, isNamedInDiffs: true },
  { title: 'Blue-green updates', settings: BLUE_GREEN, isNamedInDiffs: true },
  { title: 'Rollbacks', settings: ROLLBACKS, isNamedInDiffs: true },
  { title: 'Disruptions', settings: DISRUPTIONS },
  { title: 'Schedule and commands', settings: [...SCHEDULE, ...DEPLOY_COMMANDS] },
  { title: 'Labels', settings: [SERVICE_LABELS, ...inService(CONTAINER_LABELS)] },
  { title: 'Logging', settings: inService(LOGGING) },
  {
    title: 'Privileges, devices and control groups',
    settings: inService([
      ...PRIVILEGES,
      CPU_SHARES,
      ...CONTROL_GROUP,
      ...namespaceSettings(false),
      ...DEVICES,
    ]),
  },
];

export const SETTINGS: readonly Setting[] = SECTIONS.flatMap(({ settings }) => settings);

/** Returns the rows directly below a key of stack files, such as `x-ingress`, by their own keys. */
export function settingsBelow(parent: string): readonly (readonly [key: string, setting: Setting])[] {
  return SETTINGS.flatMap((setting) =>
    setting.key?.startsWith(`${parent}.`) ? [[setting.key.slice(parent.length + 1), setting] as const] : [],
  );
}

/** Returns the lines of a block of `service inspect --pretty`. Those without a value are to be omitted. */
export function prettyLines(
  block: string,
  spec: ServiceSpec,
): readonly (readonly [label: string, text: string | undefined])[] {
  return SETTINGS.flatMap((setting) =>
    setting.pretty?.block === block ? [{ setting, ...setting.pretty }] : [],
  )
    .sort((left, right) => (left.rank ?? 0) - (right.rank ?? 0))
    .map(({ setting, label, text }) => {
      if (text !== undefined) return [label, text(spec)];
      return [
        label,
        itemsIn(spec, setting)
          .map((item) => setting.format(item, new Map()))
          .join(', '),
      ];
    });
}
