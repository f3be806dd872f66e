import { HOST_NETWORK_NAME } from '../../lib/defaults.ts';
import type { NetworkAttachmentSpec } from '../../lib/domain/objects.ts';
import { serviceFields } from '../../lib/specification/service-fields.ts';
import { quote } from '../../lib/text/requirements.ts';
import { emptyMapping } from '../compose/schema.ts';
import type { Position } from '../text/position.ts';
import { entriesOf, textListOf, textOf, type Value, valueAt } from '../text/tree.ts';
import type { KeyContext } from './key-handlers.ts';
import { warnAt } from './key-handlers.ts';
import { clusterName, nameOf } from './scope.ts';
import type { Item, Step } from './steps.ts';

export const DEFAULT_NETWORK = 'default';

/** Built-in networks of every node, without DNS. */
const BUILT_IN_NETWORKS = [HOST_NETWORK_NAME, 'bridge', 'none'];

export const UNSUPPORTED_KEYS = [
  'interface_name',
  'link_local_ips',
  'mac_address',
  'driver_opts',
  'priority',
  'gw_priority',
];

function attachment(
  key: string,
  place: Position,
  options: Value,
  context: KeyContext,
  alias: string,
): Item | undefined {
  const { scope, path } = context;
  const isDefault = key === DEFAULT_NETWORK && valueAt(scope.content, 'networks', key) === undefined;
  const target = isDefault ? clusterName(scope.stack, key, undefined) : nameOf(scope, 'networks', key, place);
  if (target === undefined) return undefined;
  for (const name of UNSUPPORTED_KEYS) {
    const unused = valueAt(options, name);
    if (unused !== undefined)
      scope.findings.warn(unused.place, `${path}.${key}.${name} is not supported in a swarm`);
  }
  const [address, address6] = ['ipv4_address', 'ipv6_address'].map((name) => textOf(valueAt(options, name)));
  const aliases = textListOf(valueAt(options, 'aliases'));
  const isBuiltIn = BUILT_IN_NETWORKS.includes(target);
  const value: NetworkAttachmentSpec = {
    target,
    aliases: isBuiltIn ? [] : [...new Set([...aliases, alias])],
    ...(address === undefined ? {} : { address }),
    ...(address6 === undefined ? {} : { address6 }),
  };
  return { place, value };
}

/** Returns the host network for `network_mode: host`; otherwise undefined, so the service joins its usual networks. */
function networksOfMode(mode: Value, context: KeyContext): readonly Item[] | undefined {
  const modeName = textOf(mode) ?? '';
  if (modeName === 'host') return [{ place: mode.place, value: { target: HOST_NETWORK_NAME, aliases: [] } }];
  if (modeName !== 'bridge' && modeName !== 'default' && !modeName.startsWith('service:')) {
    warnAt(
      mode,
      context,
      `${quote(modeName)} is not supported in a swarm`,
      'use host, service:NAME, or networks of the stack',
    );
  }
  return undefined;
}

/** Returns the step that attaches a service to its networks, with its name in the file as an alias. */
export function joinNetworks(service: Value, name: string, context: KeyContext): readonly Step[] {
  const mode = valueAt(service, 'network_mode');
  const named = valueAt(service, 'networks');
  const modeItems =
    mode === undefined
      ? undefined
      : networksOfMode(mode, { ...context, path: `services.${name}.network_mode` });
  const joined = entriesOf(named);
  const pairs = joined.length === 0 ? ([[DEFAULT_NETWORK, emptyMapping(service)]] as const) : joined;
  const path = `services.${name}.networks`;
  const items =
    modeItems ??
    pairs.flatMap(([key, options]) => {
      const place =
        named?.kind === 'mapping' ? (named.entries.get(key)?.keyPlace ?? service.place) : service.place;
      return attachment(key, place, options, { ...context, path }, name) ?? [];
    });
  if (items.length === 0) return [];
  const { inputs } = context;
  const add = serviceFields.networks.add;
  return [
    { items, apply: (spec, networks) => add(spec, networks as readonly NetworkAttachmentSpec[], inputs) },
  ];
}
