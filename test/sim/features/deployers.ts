import assert from 'node:assert/strict';
import type { ControlClient } from '../../../cli/context.ts';
import type { Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import { STACK_LABEL } from '../../../lib/text/labels.ts';
import { tokenCaller } from '../../samples/call.ts';
import { pickApplication, withContainer } from '../cluster/applications.ts';
import { runClient } from '../cluster/command-line.ts';
import { TAG, withVersion } from '../cluster/versions.ts';
import type { Feature, World } from '../cluster/world.ts';
import { ownerIn } from './stacks/deploys.ts';
import { BLOG, isOfBlog, WIKI_HOME, withAddresses } from './stacks/stack-file.ts';
import { STACKS } from './stacks/stacks.ts';

const GUEST = 'guest';
const GUEST_CALLER = tokenCaller({ role: 'deployer', stack: GUEST });

function guestSpec({ versions }: World): ServiceSpec {
  const blank = blankServiceSpec('guest_site', { kind: 'replicated', replicas: 1 }, TAG);
  const task = {
    ...blank.task,
    drainMs: 100,
    container: { ...blank.task.container, stopGracePeriodMs: 500 },
  };
  return withVersion(
    { ...blank, task, update: { ...blank.update, monitorMs: 1_000 }, labels: { [STACK_LABEL]: GUEST } },
    versions.add('none'),
  );
}

function deploy(control: ControlClient, spec: ServiceSpec, name = GUEST) {
  return control.deployStack({
    name,
    services: [{ spec }],
    networks: [],
    externalNetworks: [],
    files: [],
    prune: true,
    resolveImage: 'never',
  });
}

/** A priority needs an operator, and a secret outside of the stack a share. */
function withinRole(spec: ServiceSpec): ServiceSpec {
  if (!spec.name.startsWith(`${BLOG}_`)) return spec;
  const { priority: _priority, ...rest } = spec;
  const { secrets: _secrets, ...container } = spec.task.container;
  return { ...rest, task: { ...spec.task, container } };
}

/** What a deployer may try by mistake with its own service, or with that of somebody else. */
const MISTAKES: Readonly<
  Record<string, (control: ControlClient, own: ServiceSpec, other: Service) => Promise<unknown>>
> = {
  'reads a service': (control, _own, { id }) => control.getService({ reference: id }),
  'removes a service': (control, _own, { id }) => control.removeService({ reference: id }),
  'rolls back a service': (control, _own, { id }) =>
    control.updateService({ reference: id, version: 0, rollback: true }),
  'aborts a release': (control, _own, { id }) => control.abortService({ reference: id }),
  'removes a stack': (control) => control.removeStack({ reference: BLOG }),
  'prunes a stack': (control, own) => deploy(control, own, BLOG),
  'takes a path': (control, own) => deploy(control, withAddresses(own, [{ ...WIKI_HOME, path: '/guest' }])),
  'mounts a volume': (control, own) =>
    deploy(
      control,
      withContainer(own, {
        mounts: [{ kind: 'volume', source: 'blog_pages', target: '/data', readOnly: false }],
      }),
    ),
  'reads a config': (control, own) =>
    deploy(
      control,
      withContainer(own, {
        configs: { items: [{ name: 'blog_settings', target: '/settings', uid: '0', gid: '0', mode: 0o444 }] },
      }),
    ),
};

/** The owner of the stack only has the role deployer for it, and a second deployer has another stack. */
export const DEPLOYERS: Feature = {
  name: 'deployers',
  needs: [STACKS],
  join(world) {
    const { chance } = world.inputs;
    const counts = { 'deploys of a guest': 0, 'denied mistakes': 0 };
    ownerIn(world).caller = tokenCaller({ role: 'deployer', stack: BLOG });
    const work = async (): Promise<void> => {
      const { isSuccess, error } = await runClient(
        world,
        `stack deploy --detach ${GUEST}`,
        async ({ control }) => {
          await deploy(control(), guestSpec(world));
          const names = (await control().listServices({})).services.map(({ spec }) => spec.name);
          assert.deepEqual(names, ['guest_site'], `roles: a deployer sees ${names.join()}`);
        },
        GUEST_CALLER,
      );
      assert.ok(error?.code !== 'PERMISSION_DENIED', `roles: ${error?.message}`);
      if (isSuccess) counts['deploys of a guest']++;
    };
    const makeMistake = async (): Promise<void> => {
      const [text, act] = chance.pick(Object.entries(MISTAKES));
      const other = pickApplication(world) ?? assert.fail();
      const { isSuccess, error } = await runClient(
        world,
        `${GUEST} ${text}`,
        ({ control }) => act(control(), guestSpec(world), other),
        GUEST_CALLER,
      );
      assert.ok(!isSuccess, `roles: a deployer ${text} of others`);
      if (error?.code === 'PERMISSION_DENIED') counts['denied mistakes']++;
    };
    return {
      shape: withinRole,
      concerns: isOfBlog,
      users: [
        {
          meanPauseMs: 2_500,
          commands: [
            [1, work],
            [5, makeMistake],
          ],
        },
      ],
      counts: () => counts,
    };
  },
};
