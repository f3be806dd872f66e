// DigitalOcean delivers the packets for a reserved IP to the anchor address of a Droplet, which looks private.

import { blockContaining, blockLast, formatBlock, parseBlock } from './ip-address.ts';
import { canonicalRange, rangeContains } from './port-access.ts';
import { isPublicAddress } from './public-address.ts';

const PRIVATE_RANGE = '10.0.0.0/8';

type LinkAddresses = readonly { readonly address: string; readonly cidr: string | null }[];

/** The anchor shares its link with the public address. The private network has a link of its own. */
export function anchorSubnetOf(
  vendor: string,
  links: readonly LinkAddresses[],
  dataPathAddress: string,
): string | undefined {
  if (vendor !== 'DigitalOcean') return undefined;
  const anchor = links
    .filter((link) => link.some(({ address }) => isPublicAddress(address)))
    .flat()
    .find(({ address }) => address !== dataPathAddress && rangeContains(PRIVATE_RANGE, address));
  return canonicalRange(anchor?.cidr ?? '');
}

/** Cuts the subnet out of wider private ranges. Whoever names the subnet or the anchor itself wants the reserved IP. */
export function withoutAnchor(ranges: readonly string[], subnet: string | undefined): readonly string[] {
  if (subnet === undefined) return ranges;
  return ranges.flatMap((range) => {
    const block = parseBlock(range);
    const isWider = range !== subnet && rangeContains(range, subnet) && rangeContains(PRIVATE_RANGE, range);
    if (block === undefined || !isWider) return [range];
    const halves = [block.first, blockLast(block)].map((end) =>
      formatBlock(blockContaining(end, block.prefixLength + 1)),
    );
    return withoutAnchor(
      halves.filter((half) => !rangeContains(subnet, half)),
      subnet,
    );
  });
}
