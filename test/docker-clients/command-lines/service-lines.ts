import type { Line } from './line.ts';

/** Prints its config and secret repeatedly, so that `logs -f` always has more output. */
const PRINT_FILES = "hello-web:1 sh -c 'while :; do cat /motto /run/secrets/key; sleep 1; done'";

export const FILE_LINES: readonly Line[] = [
  ['h1', 'docker secret create -l a=b key motto', /^\w{25}$/],
  ['h1', "docker secret ls --filter label=a=b --format '{{.Name}}'", /^key$/],
  ['h1', 'docker secret inspect --pretty key', /- a=b/],
  ['h1', 'docker config create motto motto', /^\w{25}$/],
  ['h1', "docker config ls --format '{{.Name}}'", /^motto$/],
  ['h1', 'docker config inspect --pretty motto', /Data:\nwax/],
];

export const SERVICE_LINES: readonly Line[] = [
  [
    'h1',
    'docker service create --detach=false --no-resolve-image --update-monitor 100ms --stop-grace-period 1s --name web --replicas 2 -p 8090:80 ' +
      `--network comb --secret key --config source=motto,target=/motto ${PRINT_FILES}`,
    /2 out of 2 tasks[\s\S]*converged/,
  ],
  ['h1', "docker service ls --format '{{.Name}} {{.Replicas}} {{.Ports}}'", /^web 2\/2 \*:8090->80\/tcp$/],
  ['h1', "docker service ps --format '{{.Name}} {{.Node}} {{.CurrentState}}' web", /^web\.1 h\d Running/m],
  ['h1', "docker node ps --format '{{.Name}}' h2", /^web\.\d$/],
  ['h1', 'docker service inspect --pretty web', /Replicas:\t2[\s\S]*Networks: comb/],
  ['h1', 'docker service logs --raw -f web | head -n 6', /^(wax\n?){6}$/],
  ['h1', 'docker service update --detach=false --env-add A=b web', /out of 2 tasks/],
  [
    'h1',
    "docker service inspect -f '{{.UpdateStatus.State}} {{.Spec.TaskTemplate.ContainerSpec.Env}}' web",
    /^completed \[A=b\]$/,
  ],
  ['h1', 'docker service scale --detach=false web=3', /3 out of 3 tasks[\s\S]*converged/],
  ['h1', 'docker service rollback --detach=false web', /rolling back update: /],
  ['h1', "docker service inspect -f '{{.Spec.Mode.Replicated.Replicas}}' web", /^2$/],
  ['h1', 'docker secret rm key', /in use by service web/, { code: 1 }],
  ['h1', 'docker service rm web', /^web$/],
  [
    'h1',
    // Docker's client only sends whole seconds.
    "sleep 1; docker events --since 1h --until 0s --filter type=service --filter service=web --format '{{.Action}}'",
    /create\n(update\n)+remove$/,
  ],
  ['h1', 'docker secret rm key', /^key$/],
  ['h1', 'docker config rm motto', /^motto$/],
];

export const STACK_LINES: readonly Line[] = [
  ['h1', 'docker stack config -c stack.yml', /image: hello-web:1/, { unsupportedBy: 'docker 20.10' }],
  ['h1', 'docker stack deploy --resolve-image never -c stack.yml hive', /Creating service hive_web$/m],
  ['h1', "docker stack ls --format '{{.Name}} {{.Services}}'", /^hive 1$/],
  [
    'h1',
    "until docker stack services --format '{{.Name}} {{.Replicas}}' hive | grep 2/2; do sleep 0.2; done",
    /^hive_web 2\/2$/,
  ],
  ['h1', "docker stack ps --format '{{.Name}} {{.CurrentState}}' hive", /^hive_web\.2 Running/m],
  [
    'h1',
    'docker stack deploy --detach=false --resolve-image never -c stack.yml hive',
    /Updating service hive_web[\s\S]*converged/,
    { unsupportedBy: 'docker 20.10' },
  ],
  ['h1', 'docker stack rm hive', /Removing network hive_meadow/],
  [
    'h1',
    'until ! docker network inspect hive_meadow; do sleep 0.2; done',
    /hive_meadow not found|No such network: hive_meadow/,
  ],
  ['h1', 'docker network prune -f', /^Deleted Networks:\ncomb$/],
  ['h1', 'docker config ls -q && docker secret ls -q && docker service ls -q', /^$/],
];
