import assert from 'node:assert/strict';
import type { Service, Task } from '../../../../lib/domain/objects.ts';
import { isWanted } from '../../../../lib/domain/objects.ts';
import { isSameData } from '../../../../lib/same-data.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { canFallBack } from '../../../../lib/services/previous-version.ts';
import { isRunning } from '../../../../manager/orchestrator/slots.ts';
import { isUnderWay, phaseOf } from '../../../../manager/rules/versions/phase.ts';
import type { StoreView } from '../../../../manager/store/store.ts';
import { checkShutOut, findUnserved } from '../../checks/success.ts';
import { isApplication } from '../../cluster/applications.ts';
import { runClient } from '../../cluster/command-line.ts';
import { liveNode } from '../../cluster/faults.ts';
import { volumesOf } from '../../cluster/mounts.ts';
import { pickByWeight } from '../../cluster/users.ts';
import { versionOf } from '../../cluster/versions.ts';
import type { Fault, Feature, World } from '../../cluster/world.ts';
import { members, serviceNamed, servicesOf } from '../../cluster/world.ts';
import type { NodeMachine } from '../../node/machine.ts';
import { visit } from '../../node/proxy.ts';
import type { Way } from './deploys.ts';
import { deployWithDocker, deployWithSkep, ownerIn } from './deploys.ts';
import type { StackFile } from './stack-file.ts';
import {
  editFile,
  firstFile,
  HOME,
  isOfBlog,
  PROMO,
  requestOf,
  WEB,
  WIKI,
  withAddresses,
} from './stack-file.ts';

/** A service outside of the stack, whose tasks nobody changes. */
const PORTAL = 'portal';
const PORTAL_HOME = { host: 'portal.test', path: '' };
const REPEAT_RATE = 0.15;

function createPortal(world: World): Promise<boolean> {
  const blank = blankServiceSpec(PORTAL, { kind: 'replicated', replicas: 1 }, 'image:0');
  const task = {
    ...blank.task,
    drainMs: 100,
    container: { ...blank.task.container, stopGracePeriodMs: 500 },
  };
  return world.shell.onLeader(`service create ${PORTAL}`, ({ api }) =>
    api.createService(withAddresses({ ...blank, task }, [PORTAL_HOME])),
  );
}

/** The portal takes an address that an update of the stack has just dropped, and gives it up after a while. */
async function competeForAddress(world: World): Promise<unknown> {
  const holder = servicesOf(world).find(({ spec }) =>
    spec.ingress?.routes.some(({ host }) => host === PROMO.host),
  );
  if (holder !== undefined && (holder.spec.name !== PORTAL || world.inputs.chance.happens(0.8)))
    return undefined;
  const web = serviceNamed(world, WEB);
  if (holder === undefined && (web === undefined || !isUnderWay(web))) return undefined;
  const addresses = holder === undefined ? [PORTAL_HOME, PROMO] : [PORTAL_HOME];
  return runClient(
    world,
    `service update ${PORTAL} with ${addresses.length} domains`,
    async ({ control }) => {
      const { id, version, spec } = await control().getService({ reference: PORTAL });
      await control().updateService({
        reference: id,
        version,
        spec: withAddresses(spec, addresses),
        rollback: false,
      });
    },
  );
}

function checkPortal(machine: NodeMachine): void {
  const portal = machine.proxy.served?.balancers.find(({ name }) => name === PORTAL);
  for (const { host } of portal?.web?.routes.flatMap(({ matches }) => matches) ?? []) {
    assert.ok(
      visit(machine, { host, path: '' })?.serviceId === portal?.id,
      `traffic: ${PORTAL} loses ${host} on ${machine.name}`,
    );
  }
}

async function removeSite(world: World): Promise<void> {
  const site = servicesOf(world).find(({ spec }) => spec.name === WEB);
  if (site === undefined) return;
  const result = await runClient(
    world,
    `service rm ${WEB}`,
    async ({ control, terminal }) => {
      const { warnings = [] } = await control().removeService({ reference: site.id });
      terminal.writeError(warnings.join('\n'));
    },
    ownerIn(world).caller,
  );
  if (result.isSuccess) checkShutOut(world, result, site.id, HOME);
}

/** A failed version has to be taken back if its user has asked for that, together with its networks. */
function checkWayBack(view: StoreView, before: Service | undefined, service: Service): void {
  const { spec, updateStatus, deployment } = service;
  const hasNetworks = spec.task.networks.every(({ target }) => view.networks.has(target));
  assert.ok(hasNetworks, `undo: ${spec.name} has a network that is gone`);
  const isPausedNow = before?.updateStatus?.state === 'updating' && updateStatus?.state === 'paused';
  const mustReturn =
    spec.update.failureAction === 'rollback' && deployment?.phase !== 'failed' && canFallBack(service);
  assert.ok(!isPausedNow || !mustReturn, `undo: ${spec.name} is not rolled back: ${updateStatus?.message}`);
}

/** Returns the services with an address whose tasks all run, and stay unless somebody changes them. */
function steadySites(world: World): readonly Service[] {
  return servicesOf(world).filter((service) => {
    const tasks = world.view?.tasksOfService(service.id).filter(isWanted) ?? [];
    const isLasting = (task: Task) => isRunning(task) && world.versions.flawOf(task.spec) === 'none';
    const isSteady =
      phaseOf(service).kind === 'steady' && (service.leavesAtMs ?? service.prunedUntilMs) === undefined;
    return service.spec.ingress !== undefined && isSteady && tasks.length > 0 && tasks.every(isLasting);
  });
}

function impairProxy(health: NodeMachine['proxy']['health']): Fault[2] {
  return (world, undo) => {
    const proxy = liveNode(world)?.proxy;
    if (proxy === undefined) return;
    proxy.health = health;
    undo(world.inputs.scale.maxAwayMs, () => {
      proxy.health = 'good';
    });
  };
}

/** A user edits a stack of several services and deploys it, with `skep` or with Docker's client. */
export const STACKS: Feature = {
  name: 'stacks',
  join(world) {
    const { chance } = world.inputs;
    const owner = ownerIn(world);
    owner.ways.push(
      [3, (request) => deployWithSkep(world, request)],
      [2, (request) => deployWithDocker(world, request)],
    );
    const counts = { 'successful deploys': 0, 'failed deploys': 0, 'visits of untouched sites': 0 };
    const stored = new Map<string, Service>();
    let good: StackFile;
    let last: StackFile;
    /** The sites that the deploy in a calm swarm does not concern. */
    let untouched: readonly Service[] = [];

    const deploy = async (file: StackFile, send: Way[1]): Promise<void> => {
      last = file;
      const services = file.services.map((spec) =>
        owner.additions.reduce((result, add) => add(result), spec),
      );
      for (const { task } of services) world.versions.orders.call(versionOf(task));
      const isUntouched = ({ spec }: Service): boolean =>
        spec.name === PORTAL ||
        (spec.name === WIKI &&
          volumesOf(spec.task).length === 0 &&
          spec.autoscale === undefined &&
          services.some(({ task }) => isSameData(task, spec.task)));
      untouched = world.isCalm ? steadySites(world).filter(isUntouched) : [];
      const { isSuccess } = await send(requestOf({ ...file, services }));
      untouched = [];
      counts[isSuccess ? 'successful deploys' : 'failed deploys']++;
      if (isSuccess && services.every(({ task }) => world.versions.flawOf(task) === 'none')) good = file;
    };
    const deployNext = () =>
      deploy(chance.happens(REPEAT_RATE) ? last : editFile(world, good), pickByWeight(chance, owner.ways)[1]);
    owner.commands.push([12, deployNext], [1, () => removeSite(world)]);
    return {
      concerns: isOfBlog,
      async setUp() {
        good = firstFile(world);
        await deploy(good, (request) =>
          runClient(world, 'stack deploy --detach', ({ control }) => control().deployStack(request)),
        );
        assert.equal(counts['successful deploys'], 1, 'the first deploy is accepted');
        await createPortal(world);
      },
      users: [
        { meanPauseMs: 1_000, commands: owner.commands },
        { meanPauseMs: 400, commands: [[1, () => competeForAddress(world)]] },
      ],
      faults: [
        [6, 'late proxies', impairProxy('late')],
        [3, 'failing proxies', impairProxy('failing')],
      ],
      onEntry(view) {
        for (const service of view.services.values()) {
          if (isApplication(service.spec)) checkWayBack(view, stored.get(service.id), service);
          stored.set(service.id, service);
        }
      },
      onRoutes(machine) {
        checkPortal(machine);
        for (const service of untouched) {
          const problem = findUnserved(world, machine, service);
          assert.ok(problem === undefined, `traffic: ${problem}, which the deploy does not change`);
          counts['visits of untouched sites']++;
        }
      },
      unfinished: () =>
        steadySites(world).flatMap((site) =>
          members(world).flatMap((machine) => findUnserved(world, machine, site) ?? []),
        )[0],
      calmCommands: [deployNext],
      counts: () => counts,
    };
  },
};
