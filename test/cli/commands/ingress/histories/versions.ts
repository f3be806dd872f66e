// Random versions of a web service, each a small edit of the one before.

import { ANN, BOB } from '../protected-sites.ts';
import { CLIENTS, HOSTS, PATHS } from './visits.ts';

export type Choose = <Item>(items: readonly Item[]) => Item;

const LOGIN = 'http://auth/staff';

/** Each guard as the options of a domain, and as a middleware. All lists have a client in common. */
const GUARDS = {
  ann: [`auth=${ANN}`, `basicauth.users=${ANN}`],
  both: [`auth=${ANN},auth=${BOB}`, `basicauth.users=${ANN},${BOB}`],
  bob: [`auth=${BOB}`, `basicauth.users=${BOB}`],
  office: [`allow=${CLIENTS[0]},allow=${CLIENTS[1]}`, `ipallowlist.sourcerange=${CLIENTS[0]},${CLIENTS[1]}`],
  branch: [`allow=${CLIENTS[0]},allow=${CLIENTS[2]}`, `ipallowlist.sourcerange=${CLIENTS[0]},${CLIENTS[2]}`],
  staff: [`login=${LOGIN}`, `forwardauth.address=${LOGIN}`],
} as const;

export interface Site {
  readonly name: string;
  readonly hosts: readonly string[];
  readonly path: string;
  readonly guard: keyof typeof GUARDS | 'open' | 'typo';
  /** 0 = the default. */
  readonly priority: number;
  readonly hasClientRule: boolean;
}

export interface Version {
  readonly form: 'domains' | 'labels';
  readonly sites: readonly Site[];
  readonly code: number;
  /** What happens after its tasks have crashed; absent = they run. */
  readonly failure?: 'pause' | 'rollback';
}

export function randomSite(choose: Choose, name: string): Site {
  return {
    name,
    hosts: choose([HOSTS.slice(0, 1), HOSTS.slice(0, 1), HOSTS.slice(1), HOSTS, HOSTS, ['*.x.test']]),
    path: choose(['', '/admin', ...PATHS]),
    guard: choose(['open', 'open', 'open', 'typo', 'ann', 'ann', 'both', 'bob', 'office', 'branch', 'staff']),
    priority: choose([0, 0, 0, 0, 0, 0, 2, 500]),
    hasClientRule: choose([false, false, false, false, false, true]),
  };
}

export function edited(choose: Choose, version: Version): Version {
  const fresh = randomSite(choose, choose(['p', 'q', 'r']));
  const one = choose(version.sites);
  const without = ({ name }: Site) => version.sites.filter((site) => site.name !== name);
  const edit = choose(['add', 'add', 'remove', 'remove', 'form', 'field', 'field', 'field']);
  if (edit === 'form') return { ...version, form: version.form === 'labels' ? 'domains' : 'labels' };
  if (edit === 'add') return { ...version, sites: [...without(fresh), fresh] };
  if (edit === 'remove' && version.sites.length > 1) return { ...version, sites: without(one) };
  const field = choose(['guard', 'guard', 'guard', 'hosts', 'path', 'priority', 'hasClientRule'] as const);
  return { ...version, sites: [...without(one), { ...one, [field]: fresh[field] }] };
}

function domainsOf({ hosts, path, guard, priority }: Site): readonly string[] {
  const options = [
    ...(guard === 'open' || guard === 'typo' ? [] : [GUARDS[guard][0]]),
    ...(priority === 0 ? [] : [`priority=${priority}`]),
  ];
  return hosts.map((host) => [`${host}${path}:80`, ...options].join());
}

function labelsOf(service: string, site: Site): readonly string[] {
  const { hosts, path, guard, priority, hasClientRule } = site;
  const name = `${service}-${site.name}`;
  const rule = [
    `(${hosts.map((host) => `Host(\`${host}\`)`).join('||')})`,
    ...(path === '' ? [] : [`PathPrefix(\`${path}\`)`]),
    ...(hasClientRule ? [`ClientIP(\`${CLIENTS[0]}\`)`] : []),
  ];
  return [
    `routers.${name}.rule=${rule.join('&&')}`,
    ...(priority === 0 ? [] : [`routers.${name}.priority=${priority}`]),
    ...(guard === 'open' ? [] : [`routers.${name}.middlewares=${guard === 'typo' ? guard : name}`]),
    ...(guard === 'open' || guard === 'typo' ? [] : [`middlewares.${name}.${GUARDS[guard][1]}`]),
  ];
}

/** Returns the service for a stack file. */
export function serviceOf(name: string, { form, sites, code, failure }: Version): object {
  const common = { image: 'web:1', environment: { CODE: `${code}`, ...(failure && { CRASH: '1' }) } };
  const deploy = { update_config: { failure_action: failure ?? 'pause' } };
  if (form === 'domains') return { ...common, deploy, 'x-ingress': { domains: sites.flatMap(domainsOf) } };
  const labels = [
    `services.${name}.loadbalancer.server.port=80`,
    ...sites.flatMap((site) => labelsOf(name, site)),
  ].map((label) => `traefik.http.${label}`);
  return { ...common, deploy: { ...deploy, labels: ['traefik.enable=true', ...labels] } };
}

export function describeVersion({ form, sites, code, failure }: Version): string {
  const texts = sites.map(({ name, hosts, path, guard, priority, hasClientRule }) =>
    [`${name}=${hosts.join('|')}${path}`, guard, priority, hasClientRule && 'ClientIP']
      .filter(Boolean)
      .join(' '),
  );
  return `code ${code}${failure ? ` (crash, ${failure})` : ''}, ${form}: ${texts.join('; ')}`;
}
