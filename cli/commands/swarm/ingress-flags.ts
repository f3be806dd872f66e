import type { IngressSpec, Labels } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { parseHost } from '../../../lib/ingress/domain.ts';
import {
  BLANK_INGRESS_SPEC,
  ENTRY_POINT_KINDS,
  LABEL_SETTINGS,
  parseProxy,
} from '../../../lib/ingress/swarm-settings.ts';
import { isSameData } from '../../../lib/same-data.ts';
import type { ClusterResponse } from '../../../proto/messages.ts';
import { type Flags, flagName, listFlag, refuseValue, textFlag } from '../../flag-values.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { addListOption } from '../options.ts';

const FLAGS = [
  'trustedProxyAdd',
  'trustedProxyRm',
  'entryPointAdd',
  'entryPointRm',
  'dashboardDomain',
  'traefikLabels',
];

export function addIngressOptions(command: SkepCommand): void {
  addListOption(
    command,
    '--trusted-proxy-add <cidr>',
    'Trust proxies in front of the nodes to report the address and scheme of their clients',
  );
  addListOption(command, '--trusted-proxy-rm <cidr>', 'Remove trusted proxies');
  addListOption(
    command,
    '--entry-point-add <name=kind>',
    'Declare an entry point of Traefik labels: http (port 80), https (port 443) or none (not served)',
  );
  addListOption(command, '--entry-point-rm <name>', 'Remove a declared entry point');
  command.option('--dashboard-domain <host>', 'Domain at which the nodes serve the dashboard, or none');
  command.option(
    '--traefik-labels <use>',
    "What nodes do with Traefik's labels: serve, ignore, or auto to leave them to your own proxy if you have one",
  );
}

/** Splits at commas and white space, so that a provider's list of addresses can be one value. */
function wordsOf(flags: Flags, key: string): readonly string[] {
  return listFlag(flags, key).flatMap((text) => {
    const words = text.split(/[\s,]+/).filter((word) => word !== '');
    if (words.length === 0) throw new UsageError(`the value of ${flagName(key)} is empty`);
    return words;
  });
}

function requirePresent(kind: string, removed: readonly string[], present: readonly string[]): void {
  const missing = removed.find((item) => !present.includes(item));
  if (missing === undefined) return;
  throw new SkepError('NOT_FOUND', `the swarm has no ${kind} ${missing}`, { help: 'skep info lists them' });
}

function proxiesOf(existing: readonly string[], flags: Flags): readonly string[] {
  const removed = wordsOf(flags, 'trustedProxyRm').map(parseProxy);
  requirePresent('trusted proxy', removed, existing);
  const added = wordsOf(flags, 'trustedProxyAdd').map(parseProxy);
  return [...new Set([...existing.filter((block) => !removed.includes(block)), ...added])];
}

function entryPointsOf(existing: Labels, flags: Flags): Labels {
  const removed = wordsOf(flags, 'entryPointRm').map((word) => word.toLowerCase().replace(/=.*/, ''));
  requirePresent('entry point', removed, Object.keys(existing));
  const added = wordsOf(flags, 'entryPointAdd').map((word) => {
    const [, name = '', kind = ''] = /^([^=]+)=(.*)$/.exec(word.toLowerCase()) ?? [];
    if (ENTRY_POINT_KINDS.includes(kind)) return [name, kind] as const;
    const help = 'use NAME=http for port 80, NAME=https for port 443, or NAME=none for another port';
    throw refuseValue('entryPointAdd', word)('', help);
  });
  return Object.fromEntries([
    ...Object.entries(existing).filter(([name]) => !removed.includes(name)),
    ...added,
  ]);
}

function labelSettingOf(existing: IngressSpec | undefined, flags: Flags): Pick<IngressSpec, 'traefikLabels'> {
  const text = textFlag(flags, 'traefikLabels') ?? existing?.traefikLabels ?? 'auto';
  const traefikLabels = LABEL_SETTINGS.find((setting) => setting === text.toLowerCase());
  if (traefikLabels !== undefined) return { traefikLabels };
  if (text.toLowerCase() === 'auto') return {};
  throw refuseValue('traefikLabels', text)('', 'use serve, ignore or auto');
}

/** Applies the flags of `swarm update`; undefined if there are none. Throws UsageError or SkepError. */
export function applyIngressFlags(existing: IngressSpec | undefined, flags: Flags): IngressSpec | undefined {
  if (FLAGS.every((key) => flags[key] === undefined)) return undefined;
  const { trustedProxies, entryPoints, middlewares, dashboardDomain } = existing ?? BLANK_INGRESS_SPEC;
  const domain = textFlag(flags, 'dashboardDomain') ?? dashboardDomain ?? 'none';
  return {
    trustedProxies: proxiesOf(trustedProxies, flags),
    entryPoints: entryPointsOf(entryPoints, flags),
    middlewares,
    ...labelSettingOf(existing, flags),
    ...(domain.toLowerCase() === 'none'
      ? {}
      : { dashboardDomain: parseHost(domain.replace(/^https?:\/\/|\/$/gi, '')) }),
  };
}

/** Throws FAILED_PRECONDITION if the managers dropped the settings, as earlier versions do. */
export function requireStoredIngress(requested: IngressSpec, { spec }: ClusterResponse): void {
  if (isSameData(requested, BLANK_INGRESS_SPEC)) return;
  if (spec.ingress !== undefined && spec.ingress.traefikLabels === requested.traefikLabels) return;
  throw new SkepError(
    'FAILED_PRECONDITION',
    'the managers run an earlier version of Skep, which ignored the ingress settings of the swarm',
    { help: 'upgrade all nodes first' },
  );
}
