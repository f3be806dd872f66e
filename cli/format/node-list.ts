import { nodeName } from '../../lib/cluster/nodes.ts';
import type { Node } from '../../lib/domain/objects.ts';
import { matchesLabel } from '../../lib/text/labels.ts';
import type { Column, FilterTests, RawLines } from './list.ts';

export function capitalize(word: string): string {
  return word.charAt(0).toUpperCase() + word.slice(1);
}

function managerStatus(node: Node): string {
  if (node.manager === undefined) return '';
  return node.manager.leader ? 'Leader' : capitalize(node.manager.reachability);
}

/** Returns the columns of `node ls`. The node with the ID `selfId` is marked with an asterisk. */
export function nodeColumns(selfId: string): readonly Column<Node>[] {
  return [
    {
      title: 'ID',
      field: 'ID',
      cell: (node) => (node.id === selfId ? `${node.id} *` : node.id),
      value: ({ id }) => id,
    },
    { title: 'HOSTNAME', field: 'Hostname', cell: nodeName },
    { title: 'STATUS', field: 'Status', cell: (node) => capitalize(node.status.state) },
    { title: 'AVAILABILITY', field: 'Availability', cell: (node) => capitalize(node.spec.availability) },
    { title: 'MANAGER STATUS', field: 'ManagerStatus', cell: managerStatus },
    {
      title: 'ENGINE VERSION',
      field: 'EngineVersion',
      cell: (node) => node.description?.engineVersion ?? '',
    },
  ];
}

export function nodeFields(selfId: string): readonly Column<Node>[] {
  return [
    ...nodeColumns(selfId),
    { title: '', field: 'Self', cell: ({ id }) => String(id === selfId), value: ({ id }) => id === selfId },
    {
      title: 'TLS STATUS',
      field: 'TLSStatus',
      cell: ({ description }) => (description === undefined ? 'Unknown' : 'Ready'),
    },
  ];
}

export const RAW_NODE: RawLines = {
  node_id: 'ID',
  hostname: 'Hostname',
  status: 'Status',
  availability: 'Availability',
  manager_status: 'ManagerStatus',
};

export const nodeFilters: FilterTests<Node> = {
  id: (node, value) => node.id.startsWith(value),
  name: (node, value) => nodeName(node).startsWith(value),
  role: (node, value) => node.spec.role === value,
  label: (node, value) => matchesLabel(node.description?.engineLabels ?? {}, value),
  'node.label': (node, value) => matchesLabel(node.spec.labels, value),
};
