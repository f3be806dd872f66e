// Unlike Skep, this test knows which site became which.

import assert from 'node:assert/strict';
import { it } from 'node:test';
import { SkepError } from '../../../../lib/errors.ts';
import { siteOf } from '../../../../lib/ingress/matches.ts';
import { servedRoutesOf } from '../../../../manager/rules/web/web-routes.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { randomNumbers } from '../../../cluster/random-numbers.ts';
import { OR_BACK, openApplication } from './application.ts';
import { deployInCalls, rollBackService } from './separate-calls.ts';
import { ANN, at, BOB, EVE, NEW_ANN, own } from './sites.ts';

/** Lower seeds never add a user, so that they keep their stories. */
const FIRST_WIDENING_SEED = 1_000;
/** The later ones have found faults. */
const SEEDS = [
  ...Array.from({ length: 15 }, (_, index) => [index + 1, index + FIRST_WIDENING_SEED]).flat(),
  95,
  97,
  255,
  317,
  334,
  545,
  600,
];
const CLIENTS = ['10.1.0.0/16', '10.2.0.0/16', '10.3.0.0/16'];

type Choose = <Item>(items: readonly Item[]) => Item;

interface Site {
  readonly service: string;
  readonly address: string;
  readonly users: readonly string[];
  readonly clients: readonly string[];
  /** The addresses of the first file whose pages it has. */
  readonly origins: readonly string[];
}

function edited(choose: Choose, sites: readonly Site[], step: number, widens: boolean): readonly Site[] {
  const [site, other] = [choose(sites), choose(sites)];
  const rest = sites.filter((one) => one !== site);
  const access = choose([
    {},
    { users: site.users.slice(0, 1) },
    { users: [choose([EVE, NEW_ANN])] },
    { clients: site.clients.slice(0, 1) },
    { clients: CLIENTS.slice(2) },
    ...(widens ? [{ users: [...new Set([...site.users, EVE])] }, { clients: [] }] : []),
  ]);
  const address = choose([`new${step}.test`, site.address.replace(/\/.*|$/, `/p${step}`)]);
  const service = choose([site.service, other.service, `next${step}`]);
  const merged = rest.map((one) =>
    one === other ? { ...one, origins: [...one.origins, ...site.origins] } : one,
  );
  return choose([
    [...rest, { ...site, ...access, service }],
    [...rest, { ...site, ...access, service, address }],
    [...rest, { ...site, ...access, service, address }, { ...site, ...access, address: `half${step}.test` }],
    site === other ? sites : merged,
  ]);
}

function fileOf(sites: readonly Site[], imageOf: () => string, action: string) {
  const services = sites.map(({ service }) => {
    const domains = sites
      .filter((one) => one.service === service)
      .map(({ address, users, clients }) => [at(address, ...users), ...clients].join(',allow='));
    const image = service === 'untouched' ? 'web:1' : imageOf();
    return [service, { image, ...own(...domains), deploy: { update_config: { failure_action: action } } }];
  });
  return { services: Object.fromEntries(services) };
}

function visitorsAt(view: StoreView, address: string) {
  const routes = [...servedRoutesOf(view).values()]
    .flatMap(({ web }) => web.routes)
    .filter(({ target, matches }) => target && matches.some((match) => siteOf(match) === address));
  return [ANN, BOB, EVE, NEW_ANN, 'stranger']
    .flatMap((user) => [...CLIENTS, 'elsewhere'].map((client) => ({ user, client })))
    .filter(({ user, client }) =>
      routes.some(({ steps }) =>
        steps.every(
          ({ password, allow }) =>
            password?.users.some(({ name, passwordHash }) => user === `${name}:${passwordHash}`) !== false &&
            allow?.blocks.includes(client) !== false,
        ),
      ),
    );
}

function admitsAllOf(old: Site, { users, clients }: Site): boolean {
  const hasClients = old.clients.length > 0 && old.clients.every((client) => clients.includes(client));
  return old.users.every((user) => users.includes(user)) && (clients.length === 0 || hasClients);
}

/** Tells what the manual promises for a site of the first file, within the limits that it states. */
function promisesFor(site: Site, first: readonly Site[], second: readonly Site[]) {
  const heirs = second.filter(({ origins }) => origins.includes(site.address));
  const changed = second.filter(
    (one) => !first.some((old) => old.address === one.address && admitsAllOf(old, one)),
  );
  const sharing = second.filter(({ users }) => users.some((user) => site.users.includes(user)));
  const suspects = [...changed, ...sharing];
  // The rollback of a service ends a site that it has taken over.
  const stays = heirs.some(({ address, service }) => address === site.address && service === site.service);
  const isPruned = second.every(({ service }) => service !== site.service);
  const isMerged = heirs.every(({ origins }) => origins[0] !== site.address);
  return {
    heirs,
    isGuarded:
      !isMerged || (heirs.some((one) => suspects.includes(one)) && (changed.length > 0 || !isPruned)),
    returns: [...heirs, ...(stays ? [] : suspects)].every((one) => admitsAllOf(site, one)),
  };
}

async function isAccepted(request: () => unknown): Promise<boolean> {
  try {
    await request();
    return true;
  } catch (thrown) {
    if (thrown instanceof SkepError) return false;
    throw thrown;
  }
}

/** Returns whether the second file was accepted. */
async function tryEdits(seed: number): Promise<boolean> {
  const random = randomNumbers(seed);
  const choose: Choose = (items) => items[Math.floor(random() * items.length)] ?? assert.fail();
  const siteAt = (address: string, service = choose(['web', 'wiki'])): Site => ({
    service,
    address,
    users: choose([[ANN, BOB], [ANN, BOB], [ANN], [BOB]]),
    clients: choose([[], CLIENTS.slice(0, 2)]),
    origins: [address],
  });
  const [first, untouched] = [[siteAt('a.test'), siteAt('b.test/x')], siteAt('u.test', 'untouched')];
  const second = choose([[1], [1, 2]]).reduce<readonly Site[]>(
    (sites, step) => edited(choose, sites, step, seed >= FIRST_WIDENING_SEED),
    first,
  );
  const [way, action] = [choose(['own', 'automatic', 'calls']), choose(['pause', 'rollback'])];
  const app = openApplication();
  await app.deploy(fileOf([...first, untouched], () => 'web:1', action));
  const regulars = visitorsAt(app.view, untouched.address);
  const file = fileOf([...second, untouched], () => choose(['web:2', 'web:crash']), action);
  const promises = first.map((site) => ({
    address: site.address,
    visitors: visitorsAt(app.view, site.address),
    ...promisesFor(site, [...first, untouched], [...second, untouched]),
  }));
  const storyOf = (when: string) =>
    `seed ${seed}, ${way}, ${action}, after ${when}: ${JSON.stringify([first, untouched, file])}`;
  const check = (when: string) => {
    const story = storyOf(when);
    assert.deepEqual(visitorsAt(app.view, untouched.address), regulars, story);
    for (const { address, heirs } of promises.filter(({ isGuarded }) => isGuarded)) {
      const intruder = visitorsAt(app.view, address).find(
        ({ user, client }) =>
          !heirs.some(
            ({ users, clients }) =>
              users.includes(user) && (clients.length === 0 || clients.includes(client)),
          ),
      );
      assert.ok(!intruder, `${address} admits ${JSON.stringify(intruder)}; ${story}`);
    }
  };
  const deploy = () =>
    way === 'calls'
      ? deployInCalls(app, file)
      : app.deploy(file, { prune: true, ...(way === 'automatic' && OR_BACK) });
  if (!(await isAccepted(deploy))) return false;
  check('the deploy');
  for (const name of choose([[], ['web', 'wiki'], ['wiki', 'web']])) {
    await isAccepted(() => rollBackService(app, name));
    check(`the rollback of ${name}`);
  }
  await isAccepted(() => app.rollBack(1));
  check('the rollback of the stack');
  for (const { address, visitors } of promises.filter(({ returns }) => returns))
    assert.deepEqual(visitorsAt(app.view, address), visitors, `${address} is not back; ${storyOf('all')}`);
  return true;
}

it('no failure or rollback admits whom random edits have shut out, or keeps out anybody else', async () => {
  let accepted = 0;
  for (const seed of SEEDS) if (await tryEdits(seed)) accepted++;
  assert.ok(accepted > SEEDS.length / 2);
});
