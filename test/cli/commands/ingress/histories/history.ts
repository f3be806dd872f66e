// One random history of updates, failures, rollbacks and removals, and the promises that hold after each of them.

import { mainContainerOf } from '../../../../../lib/services/sidecars.ts';
import { runControllers } from '../../../../cluster/protection/sequences.ts';
import { randomNumbers } from '../../../../cluster/random-numbers.ts';
import { counter } from '../../../../manager/api/cluster-samples.ts';
import { create } from '../protected-sites.ts';
import { type WebSwarm, withWebSwarm } from '../web-swarm.ts';
import { type Choose, describeVersion, edited, randomSite, serviceOf, type Version } from './versions.ts';
import { type Answer, answersIn, passes, VISITS, type Visit } from './visits.ts';

const STEPS = 10;

interface Step {
  readonly line: string;
  /** The service that the step is about. */
  readonly service: string;
  readonly deployed: ReadonlyMap<string, Version>;
}

interface Refusal extends Answer {
  /** No version that served has refused the request. */
  readonly isUnproven: boolean;
  readonly step: Step;
}

interface History {
  readonly swarm: WebSwarm;
  /** The last version that was deployed of each service. */
  readonly files: Map<string, Version>;
  /** The last refusal of each request that has reached no task since. */
  readonly refusals: Map<Visit, Refusal>;
  /** The tasks that have run without a broken route, as in {@link codeOf}. */
  readonly soundCodes: Map<Visit, Set<string>>;
  answers: ReadonlyMap<Visit, Answer>;
}

function randomStep(choose: Choose, { files }: History, number: number): Step {
  const service = choose(['st_app', 'st_app', 'st_app', 'st_other']);
  const command = (line: string) => ({ line: `${line} ${service}`, service, deployed: new Map() });
  const deploy = (version: Version, ...others: readonly (readonly [string, Version])[]) => ({
    line: 'stack deploy --detach -c - st',
    service,
    deployed: new Map([[service, version], ...others]),
  });
  const file = files.get(service);
  if (file === undefined)
    return deploy({
      form: choose(['labels', 'labels', 'domains']),
      sites: [randomSite(choose, 'p')],
      code: number,
    });
  const { failure: _, ...next } = edited(choose, file);
  const action = choose(['edit', 'edit', 'update', 'update', 'fail', 'fail', 'back', 'back', 'rare']);
  if (action === 'edit') return deploy(next);
  if (action === 'update') return deploy({ ...next, code: number });
  if (action === 'fail') return deploy({ ...next, code: number, failure: choose(['pause', 'rollback']) });
  if (action === 'back') return command(`service rollback -d${choose(['', '', ' --to 1', ' --to 2'])}`);
  const shared = file.sites.find(({ hosts }) => hosts.length > 1);
  if (shared === undefined || files.has('st_taker')) return command('service rm');
  const sites = file.sites.map((site) =>
    site === shared ? { ...site, hosts: site.hosts.slice(0, 1) } : site,
  );
  return deploy({ ...file, sites, code: number, failure: 'rollback' }, [
    'st_taker',
    { form: 'domains', sites: [{ ...shared, hosts: shared.hosts.slice(1) }], code: number },
  ]);
}

function codeOf({ swarm }: History, name: string): string {
  const [service] = swarm.store.view().servicesBy.named(name);
  return JSON.stringify([name, service && mainContainerOf(service.spec.task).env]);
}

function isUpdating({ swarm }: History, { service }: Answer): boolean {
  return swarm.store.view().servicesBy.named(service)[0]?.unproven === 'spec';
}

function isWider({ match }: Answer, { match: other }: Answer): boolean {
  return match.host === other.host ? match.path.length < other.path.length : match.host.startsWith('*');
}

/** Reports whether a user has asked that the request, which got `refusal`, reaches a task now. */
function isAskedFor(history: History, step: Step, visit: Visit, refusal: Refusal, now: Answer): boolean {
  const version = step.deployed.get(now.service);
  const serves = version !== undefined && version.failure === undefined;
  const isTouched = version !== undefined || now.service === step.service;
  const wasClosed = history.answers.get(visit)?.result === 'closed';
  if (refusal.result === 'broken') {
    const isUndone = history.soundCodes.get(visit)?.has(codeOf(history, now.service)) === true;
    if (isUndone || now.guards.length > 0 || refusal.match.host.startsWith('*')) return true;
  }
  // The guards of one service do not protect the addresses that another one takes for its own tasks.
  if (
    now.service !== refusal.service &&
    (wasClosed ? now.guards.length > 0 : isTouched || !isWider(now, refusal))
  )
    return true;
  // During an update, the guards of two versions add up. And a deploy may take back what a failed one has added.
  if (refusal.isUnproven && (refusal.guards.length > 1 || (step.deployed.size > 0 && refusal.step !== step)))
    return true;
  const { host, path } = refusal.match;
  const own = step.deployed.get(refusal.service);
  if (
    own?.failure === undefined &&
    own?.sites.some((site) => site.hosts.includes(host) && site.path === path)
  )
    return true;
  // The domain of another service can change the order of two routers.
  if (version === undefined) return !isTouched && now.service === refusal.service && now.guards.length > 0;
  if (serves) return !isWider(now, refusal) || now.guards.length > 0;
  // New passwords count at once, and so does a new guard where nothing was served.
  if (history.answers.get(visit)?.result !== 'denied') return now.guards.length > 0;
  return (
    now.guards.some(({ password }) => password) &&
    refusal.guards.every((guard) => guard.password !== undefined || passes(visit, guard))
  );
}

function faultOf(history: History, step: Step, visit: Visit, now: Answer | undefined): string | undefined {
  const [before, refusal] = [history.answers.get(visit), history.refusals.get(visit)];
  if (now?.result === 'served')
    return refusal === undefined || isAskedFor(history, step, visit, refusal, now)
      ? undefined
      : `was ${refusal.result} at ${refusal.service}, and reaches ${now.service}`;
  const isTouched = ({ service }: Answer) => service === step.service || step.deployed.has(service);
  if (before?.result !== 'served' || isTouched(before) || (now !== undefined && isTouched(now)))
    return undefined;
  if (isUpdating(history, before)) return undefined;
  return `reached ${before.service}, which nobody touched, and is ${now?.result ?? 'without a route'}`;
}

function visitAll(history: History, step: Step): readonly string[] {
  const { swarm, refusals, soundCodes, files } = history;
  const answers = answersIn(swarm.store.view());
  const codes = [...files.keys()].map((name) => codeOf(history, name));
  const faults = VISITS.flatMap((visit) => {
    const now = answers.get(visit);
    const fault = faultOf(history, step, visit, now);
    if (now === undefined || now.result === 'served') refusals.delete(visit);
    else if (now.result === 'denied' || (now.result === 'broken' && !refusals.has(visit))) {
      const isUnproven = isUpdating(history, now) && refusals.get(visit)?.isUnproven !== false;
      refusals.set(visit, { ...now, isUnproven, step });
    }
    if (now?.result !== 'broken')
      for (const code of codes) soundCodes.set(visit, (soundCodes.get(visit) ?? new Set<string>()).add(code));
    const { host, path, client, credential } = visit;
    return fault === undefined
      ? []
      : `${host}${path} for ${credential || 'a stranger'} from ${client} ${fault}`;
  });
  history.answers = answers;
  return faults;
}

/** Returns the first fault with the steps before it; empty if there is none. */
export async function tryHistory(seed: number): Promise<string> {
  const random = randomNumbers(seed);
  const choose: Choose = (items) => items[Math.floor(random() * items.length)] as (typeof items)[number];
  const newId = counter('history');
  const log = [`seed ${seed}:`];
  let fault: string | undefined;
  await withWebSwarm({}, async (swarm) => {
    const history: History = {
      swarm,
      files: new Map(),
      refusals: new Map(),
      soundCodes: new Map(),
      answers: new Map(),
    };
    await create(swarm, 'auth', '--domain auth.example:80');
    for (let number = 1; number <= STEPS && fault === undefined; number++) {
      const step = randomStep(choose, history, number);
      const deployed = [...step.deployed];
      const services = deployed.map(([name, version]) => [name.replace('st_', ''), serviceOf(name, version)]);
      const input = JSON.stringify({ services: Object.fromEntries(services) });
      if ((await swarm.run(step.line.split(' '), { input })).exitCode !== 0) continue;
      log.push(
        deployed.map(([name, version]) => `${name} ${describeVersion(version)}`).join(' + ') || step.line,
      );
      for (const [name, version] of deployed) history.files.set(name, version);
      if (swarm.store.view().servicesBy.named(step.service).length === 0) history.files.delete(step.service);
      [fault] = visitAll(history, step);
      if (fault !== undefined) break;
      await runControllers(swarm, newId, true);
      fault = visitAll(history, step)[0]?.concat(' in the end');
    }
  });
  return fault === undefined ? '' : [...log, fault].join('\n  ');
}
