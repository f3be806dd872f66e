import type { Family } from './address.ts';
import { MAIN_TABLE, ROUTE_PROTOCOL } from './names.ts';

// The kernel's network objects. Addresses are text, and IPv6 addresses have the canonical form (RFC 5952).

export interface KernelVxlan {
  readonly id: number;
  readonly local: string;
  readonly port: number;
  readonly learning: boolean;
  /** False if the outer UDP header has zero as its checksum (RFC 7348, 5). Only a new device gets another value. */
  readonly hasChecksums: boolean;
}

export interface KernelLink {
  readonly index: number;
  readonly name: string;
  readonly mac: string;
  readonly mtu: number;
  readonly up: boolean;
  /** Null unless this is a VXLAN device. */
  readonly vxlan: KernelVxlan | null;
  /** True when the device does not have the settings of `setLinkAddressing`. */
  readonly lacksAddressing?: true;
}

export interface KernelAddress {
  readonly linkIndex: number;
  readonly address: string;
  readonly prefixLength: number;
  /** True if the subnet is behind a gateway, so the kernel must not add a route for it. IPv6 addresses never get one. */
  readonly isOffLink?: boolean;
}

export type RouteType = 'unicast' | 'local' | 'prohibit' | 'other';

export interface KernelRoute {
  readonly table: number;
  /** `0.0.0.0/0` or `::/0` for a default route. */
  readonly destination: string;
  readonly metric: number;
  readonly type: RouteType;
  readonly gateway: string | null;
  /** Null for a route that prohibits. */
  readonly linkIndex: number | null;
  readonly onlink: boolean;
  /** Always false in IPv6, where routes have no scope. */
  readonly scopeLink: boolean;
  readonly source: string | null;
  /** Null when the route has the MTU of its device. */
  readonly mtu: number | null;
  /** The RTPROT number, which tells who created the route. */
  readonly protocol: number;
}

/** The values that most routes of Skep have. */
export const PLAIN_ROUTE = {
  table: MAIN_TABLE,
  metric: 0,
  type: 'unicast',
  gateway: null,
  linkIndex: null,
  onlink: false,
  scopeLink: false,
  source: null,
  mtu: null,
  protocol: ROUTE_PROTOCOL,
} as const satisfies Partial<KernelRoute>;

export interface KernelNeighbour {
  readonly linkIndex: number;
  readonly address: string;
  readonly mac: string;
  readonly permanent: boolean;
}

export interface KernelForwarding {
  readonly linkIndex: number;
  readonly mac: string;
  /** The data path address or inner address of the peer that has this MAC address. */
  readonly remote: string;
}

export type RuleAction =
  | { readonly kind: 'table'; readonly table: number }
  | { readonly kind: 'goto'; readonly priority: number }
  | { readonly kind: 'nop' }
  | { readonly kind: 'other' };

export interface KernelRule {
  readonly family: Family;
  readonly priority: number;
  /** Null when the rule ignores the mark; otherwise it compares all 32 bits. */
  readonly mark: number | null;
  /** The name of the device from which packets must come; absent = any. */
  readonly inputLink?: string;
  readonly action: RuleAction;
  readonly protocol: number;
}

export interface KernelState {
  readonly links: readonly KernelLink[];
  readonly addresses: readonly KernelAddress[];
  readonly routes: readonly KernelRoute[];
  readonly neighbours: readonly KernelNeighbour[];
  readonly forwarding: readonly KernelForwarding[];
  readonly rules: readonly KernelRule[];
}
