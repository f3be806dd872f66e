import type { NetlinkMessage } from '../../../../lib/network/netlink-message.ts';
import { joinBytes } from '../../../../lib/text/units.ts';
import { addressBytes, macBytes } from '../../core/address.ts';
import {
  type Attribute,
  bytesAttribute,
  NETLINK_NETFILTER,
  NLM_F_ACK,
  NLM_F_CREATE,
  NLM_F_REQUEST,
  nestedAttribute,
  textAttribute,
  u32Bytes,
} from '../../netlink/core/netlink-attributes.ts';
import { counterChange } from '../counter-codec.ts';
import { FAMILY_NUMBERS, type MeshFamily } from './mesh-family.ts';
import type { ElementName } from './mesh-plan.ts';
import { differenceSize, type ElementChange, type ElementDifference, MESH_TABLE } from './mesh-ruleset.ts';
import { request, SUBSYSTEM_NFTABLES, transaction } from './rule-codec.ts';

// Numbers from linux/netfilter/nfnetlink.h and nf_tables.h.
const NEWSETELEM = (SUBSYSTEM_NFTABLES << 8) | 12;
const DELSETELEM = (SUBSYSTEM_NFTABLES << 8) | 14;
const ELEMENT_LIST_TABLE = 1;
const ELEMENT_LIST_SET = 2;
const ELEMENT_LIST_ELEMENTS = 3;
const LIST_ELEMENT = 1;
const ELEMENT_KEY = 1;
const ELEMENT_DATA = 2;
const ELEMENT_OBJECT = 9;
const DATA_VALUE = 1;
const DATA_VERDICT = 2;
const VERDICT_CODE = 1;
const VERDICT_CHAIN = 2;
const GOTO = -4;

/** Larger differences go through the nft program, which splits them into pieces that fit the kernel's buffers. */
export const MAX_BATCH_ELEMENTS = 512;
/** The limit of elements in one message, because their list is one attribute with at most 64 KiB. */
const MAX_MESSAGE_ELEMENTS = 256;

type Field = 'address' | 'protocol' | 'port' | 'bucket' | 'mac' | 'mark' | 'verdict' | 'counter';

interface Layout {
  readonly key: readonly Field[];
  readonly value: readonly Field[];
}

/** The key and value types of sets and maps. Null for interval sets, which the nft program updates. */
const LAYOUTS: Readonly<Record<Exclude<ElementName, 'counters'>, Layout | null>> = {
  subnets: null,
  internal_subnets: null,
  ingress_subnets: null,
  same_network: null,
  bound_ports: { key: ['protocol', 'port'], value: [] },
  port_addresses: null,
  screened_ports: { key: ['protocol', 'port'], value: [] },
  port_clients: null,
  cut_off_tasks: { key: ['address'], value: [] },
  public_targets: { key: ['address', 'protocol', 'port'], value: [] },
  data_paths: { key: ['address'], value: [] },
  hairpin: { key: ['address', 'address'], value: [] },
  turned_back: { key: ['address', 'address'], value: [] },
  idle_vips: { key: ['address'], value: [] },
  idle_ports: { key: ['protocol', 'port'], value: [] },
  entry_nodes: { key: ['mac'], value: ['mark'] },
  vips: { key: ['address'], value: ['verdict'] },
  ports: { key: ['protocol', 'port'], value: ['verdict'] },
  vip_backends: { key: ['address', 'bucket'], value: ['address'] },
  port_backends: { key: ['protocol', 'port', 'bucket'], value: ['address', 'port'] },
  vip_counters: { key: ['address'], value: ['counter'] },
  port_counters: { key: ['protocol', 'port'], value: ['counter'] },
  local_ports: { key: ['protocol', 'port'], value: ['address', 'port'] },
  local_ports_at: { key: ['address', 'protocol', 'port'], value: ['address', 'port'] },
};

/**
 * Returns one transaction that applies the differences of all families; null when the nft program is needed (see
 * MAX_BATCH_ELEMENTS and LAYOUTS). The kernel answers with the first error, and then changes nothing.
 */
export function encodeDifferences(
  differences: Readonly<Record<MeshFamily, ElementDifference>>,
): NetlinkMessage | null {
  const families: readonly MeshFamily[] = ['ip', 'ip6'];
  const size = families.reduce((sum, family) => sum + differenceSize(differences[family]), 0);
  if (size > MAX_BATCH_ELEMENTS) return null;
  const messages: Uint8Array[] = [];
  for (const verb of ['gone', 'added'] as const) {
    for (const family of families) {
      for (const change of differences[family][verb]) {
        if (change.name === 'counters') {
          messages.push(...change.elements.map(({ key }) => counterChange(family, verb, key).bytes));
          continue;
        }
        const layout = LAYOUTS[change.name];
        if (layout === null) return null;
        messages.push(...changeMessages(family, verb, change, layout));
      }
    }
  }
  const bytes = transaction(messages);
  const description = `change ${size} elements of the mesh`;
  return { protocol: NETLINK_NETFILTER, bytes, namespaceOffset: null, tolerated: [], description };
}

function changeMessages(
  family: MeshFamily,
  verb: 'gone' | 'added',
  { name, elements }: ElementChange,
  layout: Layout,
): readonly Uint8Array[] {
  const head = new Uint8Array([FAMILY_NUMBERS[family], 0, 0, 0]);
  const flags = NLM_F_REQUEST | NLM_F_ACK | (verb === 'added' ? NLM_F_CREATE : 0);
  const messages: Uint8Array[] = [];
  for (let start = 0; start < elements.length; start += MAX_MESSAGE_ELEMENTS) {
    const list = elements.slice(start, start + MAX_MESSAGE_ELEMENTS).map(({ key, value }) =>
      nestedAttribute(LIST_ELEMENT, [
        nestedAttribute(ELEMENT_KEY, [bytesAttribute(DATA_VALUE, fieldsBytes(layout.key, key))]),
        // Elements are deleted by key.
        ...(verb === 'added' && value !== '' ? [elementData(layout.value, value)] : []),
      ]),
    );
    const attributes = [
      textAttribute(ELEMENT_LIST_TABLE, MESH_TABLE),
      textAttribute(ELEMENT_LIST_SET, name),
      nestedAttribute(ELEMENT_LIST_ELEMENTS, list),
    ];
    messages.push(request(verb === 'added' ? NEWSETELEM : DELSETELEM, flags, head, attributes));
  }
  return messages;
}

function elementData(fields: readonly Field[], value: string): Attribute {
  if (fields[0] === 'counter') return textAttribute(ELEMENT_OBJECT, value);
  if (fields[0] !== 'verdict') {
    return nestedAttribute(ELEMENT_DATA, [bytesAttribute(DATA_VALUE, fieldsBytes(fields, value))]);
  }
  const code = new Uint8Array(4);
  new DataView(code.buffer).setInt32(0, GOTO, false);
  const verdict = [
    bytesAttribute(VERDICT_CODE, code),
    textAttribute(VERDICT_CHAIN, value.slice('goto '.length)),
  ];
  return nestedAttribute(ELEMENT_DATA, [nestedAttribute(DATA_VERDICT, verdict)]);
}

/** Encodes the fields of a key or value. Each field starts at a new kernel register of four bytes. */
function fieldsBytes(fields: readonly Field[], text: string): Uint8Array {
  const parts = text.split(' . ').map((part, index) => fieldBytes(fields[index] ?? 'mark', part));
  if (parts.length === 1) return parts[0] ?? new Uint8Array(0);
  return joinBytes(parts.map(padded));
}

function padded(bytes: Uint8Array): Uint8Array {
  const aligned = new Uint8Array((bytes.length + 3) & ~3);
  aligned.set(bytes);
  return aligned;
}

function fieldBytes(field: Field, text: string): Uint8Array {
  switch (field) {
    case 'address':
      return addressBytes(text);
    case 'mac':
      return macBytes(text);
    case 'protocol':
      return new Uint8Array([Number(text)]);
    case 'port':
      return new Uint8Array([Number(text) >> 8, Number(text) & 255]);
    case 'bucket':
    case 'mark':
    case 'verdict':
    case 'counter':
      return u32Bytes(Number(text));
  }
}
