import type { Holder } from '../../../lib/access/rights.ts';
import { isAdmin, mayCreate } from './abilities.ts';

type MenuItem = readonly [view: string, title: string, isFor?: (visitor: Holder) => boolean];

export interface MenuGroup {
  readonly title: string;
  readonly items: readonly MenuItem[];
}

const MENU: readonly MenuGroup[] = [
  { title: 'Map', items: [['', 'Map']] },
  {
    title: 'Apps',
    items: [
      ['stacks', 'Stacks'],
      ['services', 'Services'],
      ['files', 'Secrets'],
    ],
  },
  { title: 'Nodes', items: [['nodes', 'Nodes']] },
  {
    title: 'Data',
    items: [
      ['volumes', 'Volumes'],
      ['backups', 'Backups', mayCreate],
    ],
  },
  {
    title: 'Traffic',
    items: [
      ['networks', 'Networks'],
      ['certificates', 'Certificates'],
    ],
  },
  {
    title: 'Activity',
    items: [
      ['alerts', 'Alerts'],
      ['events', 'Events'],
      ['audit', 'Audit log', mayCreate],
    ],
  },
  {
    title: 'Access',
    items: [
      ['users', 'Users', isAdmin],
      ['tokens', 'Tokens', isAdmin],
      ['shares', 'Shares', mayCreate],
      ['account', 'My account', ({ name }) => name !== ''],
    ],
  },
];

const PARENTS = new Map([
  ['tasks', 'services'],
  ['new-stack', 'stacks'],
]);

/** Returns the item that is marked while a view is open. An unknown view leads to the map. */
export function menuItemOf(view: string): MenuItem {
  const listed = PARENTS.get(view) ?? view;
  return MENU.flatMap(({ items }) => items).find(([one]) => one === listed) ?? ['', 'Map'];
}

export function menuFor(visitor: Holder): readonly MenuGroup[] {
  return MENU.map(({ title, items }) => ({
    title,
    items: items.filter(([, , isFor]) => isFor?.(visitor) ?? true),
  })).filter(({ items }) => items.length > 0);
}
