import type { ServiceSpec, TaskSpec } from '../../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../../lib/services/blank-service.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import type { DeployStackRequest } from '../../../../proto/messages.ts';
import { drawApplication } from '../../cluster/applications.ts';
import { TAG, WORK, withVersion } from '../../cluster/versions.ts';
import type { World } from '../../cluster/world.ts';
import type { WebRequest } from '../../node/proxy.ts';

export const BLOG = 'blog';
export const WEB = 'blog_web';
export const WIKI = 'blog_wiki';
export const JOB = 'blog_migrate';
/** The names that the service of `/admin` has in turn. */
const ADMIN_NAMES = ['blog_admin', 'blog_panel'];
const CONFIG = 'blog_settings';
const LABELS = { [STACK_LABEL]: BLOG };
const EDIT_RATE = 0.35;

export const HOME = { host: 'blog.test', path: '' };
export const ADMIN = { host: 'blog.test', path: '/admin' };
export const WIKI_HOME = { host: 'wiki.test', path: '' };
/** The stack sometimes drops this address, which a service outside of it wants too. */
export const PROMO = { host: 'promo.test', path: '' };

/** What the user has written. `requestOf` adds the network, the config and the addresses to `WEB`. */
export interface StackFile {
  readonly services: readonly ServiceSpec[];
  readonly networkNumber: number;
  readonly configNumber: number;
  readonly hasPromo: boolean;
}

export function withAddresses(spec: ServiceSpec, addresses: readonly WebRequest[]): ServiceSpec {
  const routes = addresses.map(({ host, path }) => ({ host, path, port: 80 }));
  return {
    ...spec,
    ingress: { routes, redirects: [], users: [], allowed: [], headers: [], plainHttp: true },
  };
}

export function isOfBlog({ labels }: ServiceSpec): boolean {
  return labels[STACK_LABEL] === BLOG;
}

export function drawService(world: World, name: string, address: WebRequest): ServiceSpec {
  const spec = withVersion(drawApplication(world, name), world.versions.add('none'));
  const mode = world.inputs.chance.happens(0.75) ? ({ kind: 'replicated', replicas: 1 } as const) : spec.mode;
  const update = world.inputs.chance.happens(0.5)
    ? ({ ...spec.update, failureAction: 'rollback' } as const)
    : spec.update;
  return withAddresses({ ...spec, mode, update, labels: LABELS }, [address]);
}

function jobSpec({ versions }: World): ServiceSpec {
  const blank = blankServiceSpec(JOB, { kind: 'replicated-job', replicas: 1 }, TAG);
  const container = { ...blank.task.container, args: [WORK, '800'], stopGracePeriodMs: 500 };
  const task: TaskSpec = { ...blank.task, container, restart: { ...blank.task.restart, condition: 'none' } };
  return withVersion({ ...blank, labels: LABELS, task }, versions.add('none'));
}

export function firstFile(world: World): StackFile {
  const services = [
    drawService(world, WEB, HOME),
    drawService(world, WIKI, WIKI_HOME),
    drawService(world, 'blog_admin', ADMIN),
    jobSpec(world),
  ];
  return { services, networkNumber: 1, configNumber: 1, hasPromo: true };
}

/** Gives some services new versions, and may rename the network, change the config, or drop or rename a service. */
export function editFile(world: World, file: StackFile): StackFile {
  const { chance } = world.inputs;
  const isEdited = () => chance.happens(EDIT_RATE);
  const flawed = chance.pick([WEB, WEB, WEB, WIKI, JOB, '', '', '', '']);
  let services = file.services.map((spec) =>
    spec.name === flawed || isEdited()
      ? withVersion(spec, world.versions.add(spec.name === flawed ? 'crashes' : 'none'))
      : spec,
  );
  if (chance.happens(0.2)) {
    const unused = ADMIN_NAMES.filter((name) => services.every((spec) => spec.name !== name));
    services = services.filter(({ name }) => !ADMIN_NAMES.includes(name));
    if (chance.happens(0.7)) services.push(drawService(world, chance.pick(unused), ADMIN));
  }
  // The way back is hardest for a version that has changed much.
  const isWebEdited = () => chance.happens(flawed === WEB ? 2 * EDIT_RATE : EDIT_RATE / 2);
  return {
    services,
    networkNumber: file.networkNumber + Number(isWebEdited()),
    configNumber: file.configNumber + Number(isEdited()),
    hasPromo: !isWebEdited(),
  };
}

export function requestOf({
  services,
  networkNumber,
  configNumber,
  hasPromo,
}: StackFile): DeployStackRequest {
  const network = `blog_front${networkNumber}`;
  const completeWeb = (spec: ServiceSpec): ServiceSpec => {
    const configs = { items: [{ name: CONFIG, target: '/settings', uid: '0', gid: '0', mode: 0o444 }] };
    const task = {
      ...spec.task,
      networks: [{ target: network, aliases: [] }],
      container: { ...spec.task.container, configs },
    };
    return withAddresses({ ...spec, task }, hasPromo ? [HOME, PROMO] : [HOME]);
  };
  return {
    name: BLOG,
    services: services.map((spec) => ({ spec: spec.name === WEB ? completeWeb(spec) : spec })),
    networks: [
      {
        name: network,
        labels: LABELS,
        driver: 'overlay',
        internal: false,
        attachable: false,
        ingress: false,
      },
    ],
    externalNetworks: [],
    files: [{ kind: 'config', spec: { name: CONFIG, labels: LABELS }, data: Uint8Array.of(configNumber) }],
    prune: false,
    resolveImage: 'never',
  };
}
