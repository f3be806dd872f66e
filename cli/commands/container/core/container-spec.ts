import type { ContainerSpec } from '../../../../lib/domain/container-spec.ts';
import type { Platform } from '../../../../lib/domain/image.ts';
import type {
  LocalContainerSpec,
  LocalNetworkSpec,
  PortBinding,
} from '../../../../lib/domain/local-container.ts';
import { formatPlatform, platformRank } from '../../../../lib/images/platform.ts';
import { blankLocalContainer } from '../../../../lib/services/blank-service.ts';
import { exposing } from '../../../../lib/specification/exposed-ports.ts';
import type { Inputs } from '../../../../lib/specification/inputs.ts';
import { parseExposedPort, parsePortBinding } from '../../../../lib/specification/port-binding.ts';
import { opensSystemPaths, systemPathsOf } from '../../../../lib/specification/system-paths.ts';
import { isNodeNetwork } from '../../../../lib/validation/local-container.ts';
import { type Flags, listFlag, textFlag } from '../../../flag-values.ts';
import { applyFlags, checkContainerFlags } from '../../../specification/flag.ts';
import { UsageError } from '../../../usage.ts';
import { platformFlag } from '../../image/core/platform.ts';
import { RUN_FLAGS } from './run-flags.ts';

/** Data that the flags of `run` refer to. */
export interface ContainerInputs extends Inputs {
  readonly resolvePath: (path: string) => string;
  readonly platform: Platform;
}

/** `--entrypoint` is not split into words. An empty value removes the entrypoint of the image. */
function commandOf(flags: Flags, args: readonly string[]): Pick<ContainerSpec, 'command' | 'args'> {
  const entrypoint = textFlag(flags, 'entrypoint');
  if (entrypoint === undefined) return { command: [], args };
  if (entrypoint !== '') return { command: [entrypoint], args };
  if (args.length === 0)
    throw new UsageError(
      'no command specified: --entrypoint "" removes the entrypoint',
      'add a command after the image',
    );
  return { command: args, args: [] };
}

function checkConflicts({ container, limits, restart, autoRemove }: LocalContainerSpec): void {
  if (autoRemove && restart.name !== 'no')
    throw new UsageError('conflicting options: cannot specify both --restart and --rm');
  const { cpuQuotaUs, cpuPeriodUs } = container.controlGroup ?? {};
  if (limits.nanoCpus !== undefined && (cpuQuotaUs !== undefined || cpuPeriodUs !== undefined)) {
    throw new UsageError('conflicting options: --cpus cannot be used with --cpu-quota or --cpu-period');
  }
  const targets = container.mounts.map(({ target }) => target);
  const duplicate = targets.find((target, index) => targets.indexOf(target) !== index);
  if (duplicate !== undefined) throw new UsageError(`duplicate mount point: ${duplicate}`);
}

function portsOf(flags: Flags, network: string): readonly PortBinding[] {
  const published = listFlag(flags, 'publish').flatMap(parsePortBinding);
  const exposed = listFlag(flags, 'expose').flatMap(parseExposedPort);
  if (network.startsWith('container:') && published.length > 0) {
    throw new UsageError(
      `conflicting options: --publish cannot be used with --network ${network}`,
      'publish the port of the other container',
    );
  }
  if (flags.publishAll !== true) return published;
  const isPublished = (port: PortBinding) =>
    published.some((other) => other.containerPort === port.containerPort && other.protocol === port.protocol);
  return [...published, ...exposed.filter((port) => !isPublished(port))];
}

function checkImageFlags(flags: Flags, nodePlatform: Platform): void {
  const pull = textFlag(flags, 'pull') ?? 'missing';
  if (!['missing', 'always', 'never'].includes(pull)) {
    throw new UsageError(`invalid value "${pull}" for --pull`, 'use missing, always or never');
  }
  const platform = platformFlag(flags, nodePlatform);
  if (platform !== undefined && platformRank(nodePlatform, platform) === undefined) {
    throw new UsageError(
      `this node cannot run --platform ${textFlag(flags, 'platform')}`,
      `the platform of this node is ${formatPlatform(nodePlatform)}`,
    );
  }
}

/** Returns the specification for a command line of `run` or `create`. Throws UsageError. */
export function specOfContainer(
  image: string,
  args: readonly string[],
  flags: Flags,
  inputs: ContainerInputs,
): LocalContainerSpec {
  checkImageFlags(flags, inputs.platform);
  const blank = blankLocalContainer('', image);
  checkContainerFlags(blank.container, flags);
  const security = listFlag(flags, 'securityOpt');
  const securityOpt = security.filter((option) => !opensSystemPaths(option));
  const spec = applyFlags(blank, RUN_FLAGS, { ...flags, securityOpt }, inputs);
  checkConflicts(spec);
  const { network, networks } = networksOf(flags);
  return {
    ...spec,
    container: { ...spec.container, ...commandOf(flags, args) },
    network,
    ...(networks.length === 0 ? {} : { networks }),
    ports: portsOf(flags, network),
    ...exposing(listFlag(flags, 'expose').flatMap(parseExposedPort)),
    ...systemPathsOf(security),
  };
}

/** Parses a value of `--network`: a name, or `name=web,alias=a,alias=b,ip=10.1.0.5,ip6=fd00::5`. Throws UsageError. */
export function parseNetwork(text: string): LocalNetworkSpec {
  if (!/^[a-z0-9-]+=/.test(text))
    return { network: text === 'default' || text === '' ? 'bridge' : text, aliases: [] };
  const aliases: string[] = [];
  const single = new Map<string, string>();
  for (const part of text.split(',')) {
    const equals = part.indexOf('=');
    const [key, value] = [part.slice(0, equals), part.slice(equals + 1)];
    if (equals < 0 || value === '')
      throw new UsageError(`invalid --network "${text}"`, 'use name=NAME,alias=NAME,ip=ADDRESS');
    if (key === 'alias') aliases.push(value);
    else if (!['name', 'ip', 'ip6'].includes(key))
      throw new UsageError(`unknown key ${key} in --network`, 'use name, alias, ip and ip6');
    else if (single.has(key)) throw new UsageError(`invalid --network "${text}": ${key} is given twice`);
    else single.set(key, value);
  }
  const network = single.get('name');
  const address = single.get('ip');
  const address6 = single.get('ip6');
  if (network === undefined)
    throw new UsageError(`invalid --network "${text}": the name is missing`, 'add name=NAME');
  return {
    network: network === 'default' ? 'bridge' : network,
    aliases,
    ...(address === undefined ? {} : { address }),
    ...(address6 === undefined ? {} : { address6 }),
  };
}

/** Applies `--ip`, `--ip6` and `--network-alias` to the first user-defined network. */
function withAddressFlags(named: readonly LocalNetworkSpec[], flags: Flags): readonly LocalNetworkSpec[] {
  const [address, address6] = [textFlag(flags, 'ip'), textFlag(flags, 'ip6')];
  const aliases = [...listFlag(flags, 'networkAlias'), ...listFlag(flags, 'netAlias')];
  if (address === undefined && address6 === undefined && aliases.length === 0) return named;
  const [first, ...others] = named;
  if (first === undefined) {
    throw new UsageError('--ip, --ip6 and --network-alias need a user-defined network', 'add --network NAME');
  }
  return [
    {
      ...first,
      aliases: [...first.aliases, ...aliases],
      ...(address === undefined ? {} : { address }),
      ...(address6 === undefined ? {} : { address6 }),
    },
    ...others,
  ];
}

/** Returns the network mode and the user-defined networks. Throws UsageError for invalid combinations of flags. */
export function networksOf(flags: Flags): {
  readonly network: string;
  readonly networks: readonly LocalNetworkSpec[];
} {
  const requested = [...listFlag(flags, 'network'), ...listFlag(flags, 'net')].map(parseNetwork);
  const predefined = requested.filter(({ network }) => isNodeNetwork(network));
  const named = withAddressFlags(
    requested.filter(({ network }) => !isNodeNetwork(network)),
    flags,
  );
  const [mode, duplicateBridge] = predefined;
  if (
    mode !== undefined &&
    (mode.aliases.length > 0 || mode.address !== undefined || mode.address6 !== undefined)
  ) {
    throw new UsageError(
      `network ${mode.network} does not support aliases and fixed addresses`,
      'use a user-defined network: skep network create NAME',
    );
  }
  if (mode !== undefined && mode.network !== 'bridge' && requested.length > 1) {
    throw new UsageError(`--network ${mode.network} cannot be combined with other networks`);
  }
  if (duplicateBridge !== undefined)
    throw new UsageError('--network bridge is given twice', 'remove one of them');
  return { network: mode?.network ?? named[0]?.network ?? 'bridge', networks: named };
}
