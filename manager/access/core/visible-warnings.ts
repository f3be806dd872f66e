// A warning is stored with its deploy, which others than its author read. So names are hidden in the answer.

import { type Holder, seesEverything } from '../../../lib/access/rights.ts';
import type { StoreView } from '../../store/store.ts';
import { seesService } from './visible.ts';

/** The fields of answers that lead to warnings. */
const FIELDS = ['warnings', 'deploy', 'deploys', 'repositories', 'status'];

/** A name can be an ordinary word, so it only counts in these phrases. */
const ONE_SERVICE = /(?:the )?service "([\w-]+)"|(?<=for )service ([\w-]+)/g;
const SERVICE_LIST = /(?<=(?:labels|sites) of )(?!service )[\w-]+(?:, [\w-]+)*/g;

function visibleWarning(view: StoreView, caller: Holder, warning: string): string {
  const isSeen = (name: string) => view.servicesBy.named(name).every((one) => seesService(view, caller, one));
  return warning
    .replace(SERVICE_LIST, (list) => {
      const names = list.split(', ');
      return names.every(isSeen) ? list : [...names.filter(isSeen), 'services of others'].join(', ');
    })
    .replace(ONE_SERVICE, (phrase, quoted: string | undefined, bare: string) =>
      isSeen(quoted ?? bare) ? phrase : 'a service of others',
    );
}

/** Takes the services that the caller may not see out of the warnings of an answer. */
export function withVisibleWarnings(view: StoreView, caller: Holder, answer: unknown): unknown {
  const shown = (value: unknown): unknown => {
    if (typeof value === 'string') return visibleWarning(view, caller, value);
    if (Array.isArray(value)) return value.map(shown);
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(
      Object.entries(value).map(([key, one]) => [key, FIELDS.includes(key) ? shown(one) : one]),
    );
  };
  return seesEverything(caller) ? answer : shown(answer);
}
