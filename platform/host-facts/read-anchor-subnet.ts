import { networkInterfaces } from 'node:os';
import { anchorSubnetOf } from '../../lib/network/anchor-subnet.ts';
import { textOrNull } from './text-or-null.ts';

export async function readAnchorSubnet(dataPathAddress: string): Promise<string | undefined> {
  const vendor = (await textOrNull('/sys/class/dmi/id/sys_vendor')) ?? '';
  const links = Object.values(networkInterfaces()).map((link = []) =>
    link.filter(({ internal }) => !internal),
  );
  return anchorSubnetOf(vendor.trim(), links, dataPathAddress);
}
