import { quote } from '../../lib/text/requirements.ts';
import { nearestWord } from '../../lib/text/user-text.ts';
import type { Findings } from '../text/findings.ts';
import type { Entry } from '../text/tree.ts';

const IN_SERVICE = 'directly below a service, beside image:';
const IN_DEPLOY = 'directly below deploy: of a service';

/** Where each of Skep's keys belongs. */
const PLACES: Readonly<Record<string, string>> = {
  'x-ingress': IN_SERVICE,
  'x-schedule': IN_SERVICE,
  'x-before-deploy': IN_SERVICE,
  'x-after-deploy': IN_SERVICE,
  'x-sidecars': IN_SERVICE,
  'x-canary': IN_DEPLOY,
  'x-blue-green': IN_DEPLOY,
  'x-autoscale': IN_DEPLOY,
  'x-backup': 'below a volume in the top-level volumes:',
  'x-replicas': 'below a volume in the top-level volumes:',
  'x-rollback-on-failure': 'at the top level, beside services:',
  'x-allow': 'beside target: in the ports of a service',
  'x-on-change': 'beside source: in the secrets or configs of a service',
};

function lettersOf(key: string): string {
  return key
    .slice('x-'.length)
    .toLowerCase()
    .replaceAll(/[-_. ]/g, '')
    .replace(/^skep/, '');
}

/** Skep's keys by their letters, and by other words for the same. */
const MEANINGS: ReadonlyMap<string, string> = new Map([
  ...Object.keys(PLACES).map((key) => [lettersOf(key), key] as const),
  ['predeploy', 'x-before-deploy'],
  ['postdeploy', 'x-after-deploy'],
  ['autoscaling', 'x-autoscale'],
]);
/** Keys that users take from Skep's flags. Other tools may have the same, so they only cause a warning. */
const FLAG_KEYS: ReadonlyMap<string, string> = new Map([
  ...['domain', 'domains'].map((word) => [word, `did you mean x-ingress? It belongs ${IN_SERVICE}`] as const),
  ['drain', `x-drain belongs ${IN_SERVICE}`],
  ...['deadline', 'updatedeadline', 'rollbackdeadline'].map(
    (word) => [word, 'x-deadline belongs below update_config: or rollback_config:'] as const,
  ),
  ['updategroup', `x-update-group belongs ${IN_DEPLOY}`],
  ...['x-affinity', 'x-anti-affinity'].map(
    (key) => [lettersOf(key), `${key} belongs below placement:`] as const,
  ),
  ['cron', `did you mean x-schedule? It belongs ${IN_SERVICE}`],
  ...['image-policy', 'min-available', 'on-partition', 'priority', 'rebalance'].map(
    (flag) =>
      [lettersOf(`x-${flag}`), `stack files have no key for --${flag} of skep service update`] as const,
  ),
]);
const SPELLINGS = [...MEANINGS.keys()];
/** Words for a restriction. A port with such a key must not become public. */
const RESTRICTING = /al+ow|whitelist|deny|hostip/;

/**
 * Reports an extension that Skep ignores in this place, although it resembles one of Skep's keys. A key that may as
 * well belong to another tool, or be a block for other parts of the file, only causes a warning.
 */
export function checkIgnoredExtension(key: string, entry: Entry, path: string, findings: Findings): void {
  const isTopLevel = path === '';
  if (isTopLevel && entry.value.hasAnchor === true) return;
  const letters = lettersOf(key);
  const closest = nearestWord(letters, SPELLINGS, 1);
  const meant = MEANINGS.get(closest ?? nearestWord(letters, SPELLINGS) ?? '');
  const message = `${isTopLevel ? 'the file' : path} has the key ${quote(key)}, which has no effect there`;
  const flagHelp = isTopLevel ? undefined : FLAG_KEYS.get(letters);
  if (/\.ports\.\d+$/.test(path) && (meant === 'x-allow' || RESTRICTING.test(letters))) {
    findings.error(entry.keyPlace, message, 'restrict the port with x-allow or host_ip');
    return;
  }
  if (flagHelp !== undefined) findings.warn(entry.keyPlace, message, flagHelp);
  if (flagHelp !== undefined || meant === undefined) return;
  const place = `belongs ${PLACES[meant]}`;
  const help = key === meant ? `it ${place}` : `did you mean ${meant}? It ${place}`;
  // Files had keys like this one before Skep gave it a meaning.
  if (closest === null || isTopLevel || meant === 'x-replicas') findings.warn(entry.keyPlace, message, help);
  else findings.error(entry.keyPlace, message, help);
}
