/** A complete netlink request, including its header. */
export interface NetlinkMessage {
  /** The netlink protocol: 0 = NETLINK_ROUTE, 12 = NETLINK_NETFILTER. */
  readonly protocol: number;
  readonly bytes: Uint8Array;
  /**
   * The offset of the four bytes where the keeper writes the descriptor of the container's network namespace
   * (IFLA_NET_NS_FD); null for none.
   */
  readonly namespaceOffset: number | null;
  /** The errno values that count as success, such as EEXIST when adding and ENODEV when deleting. */
  readonly tolerated: readonly number[];
  /** A description for errors, such as `create veth v12`. */
  readonly description: string;
}
