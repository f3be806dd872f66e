import type { DeviceMapping } from '../../../../lib/domain/container-spec.ts';
import { SkepError } from '../../../../lib/errors.ts';
import type { ContainerRequest } from '../executor.ts';
import type { Step } from '../protocol.ts';
import type { BlockNumbers } from './cgroup-limits.ts';

export interface DeviceNode {
  readonly pathInContainer: string;
  readonly type: 'b' | 'c';
  readonly major: number;
  readonly minor: number;
  /** Major and minor in the kernel's encoding. */
  readonly number: bigint;
  readonly mode: number;
  readonly userId: number;
  readonly groupId: number;
  /** Any of `r`, `w` and `m`. */
  readonly permissions: string;
}

export interface FoundDevices {
  readonly nodes: readonly DeviceNode[];
  readonly blockNumbers: BlockNumbers;
}

export const NO_DEVICES: FoundDevices = { nodes: [], blockNumbers: new Map() };

/** Maximum number of devices in a container, including those from folders or a privileged container's /dev. */
export const MAX_DEVICES = 4_096;
/** Maximum number of device rules in a container's group, including the defaults; the keeper's limit. */
export const MAX_DEVICE_RULES = 256;

const RECORD_BYTES = 24;

/** Docker's default device rules (OCI defaults): deny all, allow mknod, allow the harmless devices. */
export const DEFAULT_DEVICE_RULES: readonly string[] = [
  'c *:* m',
  'b *:* m',
  'c 1:3 rwm',
  'c 1:5 rwm',
  'c 1:7 rwm',
  'c 1:8 rwm',
  'c 1:9 rwm',
  'c 5:0 rwm',
  'c 5:1 rwm',
  'c 5:2 rwm',
  'c 136:* rwm',
];

/** Returns the rule type of a device from its `st_mode`; undefined when the file is not a device. */
export function deviceType(mode: number): 'b' | 'c' | undefined {
  const type = mode & 0o170000;
  if (type === 0o060000) return 'b';
  return type === 0o020000 ? 'c' : undefined;
}

/** Returns the major and minor numbers of a `dev_t` as the C library packs them (gnu_dev_major(3)). */
export function deviceNumbers(device: bigint): { readonly major: number; readonly minor: number } {
  return {
    major: Number(((device >> 8n) & 0xfffn) | ((device >> 32n) & 0xfffff000n)),
    minor: Number((device & 0xffn) | ((device >> 12n) & 0xffffff00n)),
  };
}

/** Splits a rule of type `a` (all) into a `b` and a `c` rule, because the kernel takes no device numbers with `a`. */
function expandRule(rule: string): readonly string[] {
  return rule.startsWith('a ') ? [`b${rule.slice(1)}`, `c${rule.slice(1)}`] : [rule];
}

/** Returns rules as in version 1's devices.allow; null = all devices. Throws INVALID_ARGUMENT for too many. */
export function deviceRules(request: ContainerRequest, found: FoundDevices): readonly string[] | null {
  if (request.privileged === true) return null;
  const nodeRules = found.nodes.map(
    ({ type, major, minor, permissions }) => `${type} ${major}:${minor} ${permissions}`,
  );
  const requested = (request.deviceRules ?? []).flatMap(expandRule);
  const rules = [...new Set([...DEFAULT_DEVICE_RULES, ...nodeRules, ...requested])];
  if (rules.length > MAX_DEVICE_RULES) {
    throw new SkepError(
      'INVALID_ARGUMENT',
      `container ${request.id}: too many device rules: ${rules.length}, the limit is ${MAX_DEVICE_RULES}`,
      { help: 'allow all devices of a major number with --device-cgroup-rule, or run it privileged' },
    );
  }
  return rules;
}

/**
 * Plans the creation of the devices in one step. With user namespace remapping (`mapped`), each device gets its own
 * step and no owner, because it is created outside the container.
 */
export function planDeviceNodes(nodes: readonly DeviceNode[], mapped: boolean): Step[] {
  if (nodes.length === 0) return [];
  if (mapped) {
    return nodes.map(({ pathInContainer, mode, number }) => ({
      kind: 'device',
      name: `make ${pathInContainer}`,
      path: pathInContainer,
      mode: BigInt(mode),
      number,
    }));
  }
  const bytes = new Uint8Array(nodes.length * RECORD_BYTES);
  const view = new DataView(bytes.buffer);
  nodes.forEach((node, index) => {
    const at = index * RECORD_BYTES;
    view.setUint32(at, node.mode, true);
    view.setUint32(at + 4, node.userId, true);
    view.setUint32(at + 8, node.groupId, true);
    view.setBigUint64(at + 16, node.number, true);
  });
  return [
    {
      kind: 'devices',
      name: `make ${nodes.length} of the node's devices`,
      argv: nodes.map(({ pathInContainer }) => pathInContainer),
      bytes,
    },
  ];
}

/** Returns the path in the container for a path below a mapped folder of the node. */
export function pathBelow(mapping: DeviceMapping, path: string): string {
  return `${mapping.pathInContainer}${path.slice(mapping.pathOnHost.length)}`;
}
