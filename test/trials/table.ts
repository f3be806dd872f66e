// The tests that take too long for every commit. Each program describes its options at its top.

/** What `.ci/run` runs of a trial, so that it does not decay. */
export type SmallestCase =
  /** The program of the trial with other arguments. */
  | { readonly kind: 'arguments'; readonly args: readonly string[] }
  /** Those tests of the program whose names match. */
  | { readonly kind: 'pattern'; readonly pattern: string }
  /** A test file that runs the code of the trial. */
  | { readonly kind: 'test'; readonly file: string }
  /** The smallest case of another trial with the same code. */
  | { readonly kind: 'trial'; readonly name: string }
  | { readonly kind: 'none'; readonly reason: string };

export interface Trial {
  readonly name: string;
  readonly purpose: string;
  /** The usual duration on two processors. */
  readonly minutes: number;
  /** Below `dist/test/`. */
  readonly program: string;
  readonly args?: readonly string[];
  /** Test files that only this trial runs. */
  readonly ownFiles?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** A command that installs what `scripts/setup.sh test` does not. */
  readonly setup?: readonly string[];
  readonly needsConda?: boolean;
  readonly smallest: SmallestCase;
}

function testFiles(...files: readonly string[]) {
  return { program: 'run.js', args: files, ownFiles: files };
}

/** The short ones first, so that a run that is cut off has tried the most. */
export const TRIALS: readonly Trial[] = [
  {
    name: 'canary',
    purpose: 'canary updates under load, with the leader killed during each',
    minutes: 1,
    program: 'cluster/canary-run.js',
    smallest: { kind: 'pattern', pattern: 'is withdrawn' },
  },
  {
    name: 'private-ports',
    purpose: 'a refused client during updates, reboots, a flush of nftables and a downgrade',
    minutes: 1,
    program: 'cluster/private-ports-run.js',
    smallest: { kind: 'pattern', pattern: 'gets through|is shut out' },
  },
  {
    name: 'traefik-labels',
    purpose: 'the same requests to Traefik 3 and to the ingress, for the labels in ../shared/stacks',
    minutes: 2,
    program: 'traefik/main.js',
    needsConda: true,
    smallest: { kind: 'arguments', args: ['test/traefik/shop.yml'] },
  },
  {
    name: 'traefik-beside',
    purpose: 'no node serves a site past a real Traefik with a login',
    minutes: 2,
    program: 'traefik/beside-run.js',
    needsConda: true,
    smallest: { kind: 'arguments', args: ['--setups', '1'] },
  },
  {
    name: 'failed-requests',
    purpose: 'POSTs that an update, a crash or a lost node cuts reach a task once; canaries of gRPC',
    minutes: 3,
    program: 'cluster/failed-requests-run.js',
    smallest: { kind: 'pattern', pattern: 'after a crash' },
  },
  {
    name: 'renewals',
    purpose: 'no certificate expires, with each fault at each step, and in 48 random years',
    minutes: 3,
    program: 'manager/operations/certificates/renewals-run.js',
    smallest: { kind: 'test', file: 'manager/operations/certificates/renewals.test.js' },
  },
  {
    name: 'beside-docker',
    purpose: "`cluster up` and `machine add` on servers with a running swarm of Debian's Docker",
    minutes: 4,
    program: 'package/beside-docker-run.js',
    smallest: { kind: 'test', file: 'cluster/migrate/beside.test.js' },
  },
  {
    name: 'drbd',
    purpose: "the cases of the simulation's DRBD, on the kernels of Debian 12 and 13",
    minutes: 4,
    program: 'vm/mirrors/drbd-run.js',
    smallest: { kind: 'arguments', args: ['--small'] },
  },
  {
    name: 'clients',
    purpose: "all versions of docker, buildx, Compose, and other clients of Docker's API",
    minutes: 5,
    program: 'run.js',
    args: ['docker-clients'],
    environment: { SKEP_ALL_CLIENTS: '1' },
    setup: ['sh', 'scripts/current-clients.sh'],
    needsConda: true,
    smallest: { kind: 'test', file: 'docker-clients/command-lines.test.js' },
  },
  {
    name: 'alerts',
    purpose: 'each kind of problem reaches a webhook and a mail server, with the leader lost',
    minutes: 5,
    ...testFiles('cluster/alerts.test.js'),
    smallest: { kind: 'test', file: 'manager/operations/alerts/alert-loop.test.js' },
  },
  {
    name: 'examples',
    purpose: 'nginx, Redis, PostgreSQL, Prometheus and the example stacks',
    minutes: 4,
    ...testFiles('cluster/examples.test.js'),
    smallest: { kind: 'test', file: 'cluster/tutorial.test.js' },
  },
  {
    name: 'gitops',
    purpose: 'a stack follows a Git repository',
    minutes: 3,
    ...testFiles('cluster/gitops.test.js'),
    smallest: { kind: 'test', file: 'cluster/git-push.test.js' },
  },
  {
    name: 'browser',
    purpose: 'the editor of stacks and the charts in Chromium',
    minutes: 3,
    ...testFiles('dashboard/stack-page.test.js', 'cluster/charts.test.js'),
    smallest: { kind: 'test', file: 'cluster/dashboard-deploys.test.js' },
  },
  {
    name: 'reboots',
    purpose: 'reboots behind a load balancer, and the health path of broken nodes',
    minutes: 4,
    ...testFiles(
      'cluster/reboot/balancer.test.js',
      'cluster/reboot/obstacles.test.js',
      'cluster/health-path-faults.test.js',
    ),
    smallest: { kind: 'test', file: 'cluster/reboot/meanwhile.test.js' },
  },
  {
    name: 'backups',
    purpose: 'backups of volumes with faults and after an upgrade, and the page about recovery',
    minutes: 8,
    ...testFiles(
      'cluster/volume-backups.test.js',
      'cluster/upgrade/backup-keys.test.js',
      'cluster/recovery.test.js',
      'agent/volumes/good-backups.test.js',
    ),
    smallest: { kind: 'test', file: 'cluster/scheduled-backups.test.js' },
  },
  {
    name: 'migration-apart',
    purpose: 'a stack moves from Docker to other servers, and back',
    minutes: 4,
    ...testFiles('cluster/migrate/new-servers.test.js'),
    smallest: { kind: 'test', file: 'cluster/migrate/same-servers.test.js' },
  },
  {
    name: 'servers',
    purpose: '`cluster up` and `machine` on four servers with firewalls, NAT and interruptions',
    minutes: 8,
    program: 'package/servers.test.js',
    ownFiles: ['package/servers.test.js'],
    smallest: { kind: 'pattern', pattern: 'completes an interrupted run|creates a cluster that runs' },
  },
  {
    name: 'gaps',
    purpose: 'gaps of up to 10 s on a worker, a follower and the leader restart no container',
    minutes: 6,
    program: 'cluster/gaps-run.js',
    smallest: { kind: 'test', file: 'cluster/gaps.test.js' },
  },
  {
    name: 'half-broken',
    purpose: 'dead daemons, broken links and hanging disks cost no requests, and cause one message each',
    minutes: 85,
    program: 'cluster/half-broken/main.js',
    smallest: { kind: 'test', file: 'cluster/half-broken/control-plane.test.js' },
  },
  {
    name: 'upgrade',
    purpose: 'five hosts under load go from 0.1.0 to this version, and back',
    minutes: 6,
    program: 'cluster/upgrade/five-hosts.js',
    smallest: { kind: 'test', file: 'cluster/upgrade/rolling.test.js' },
  },
  {
    name: 'upgrade-0.3.0',
    purpose: 'a swarm of 0.3.0 with all its features is upgraded under load',
    minutes: 3,
    program: 'cluster/upgrade/all-features.test.js',
    environment: { SKEP_TEST_RELEASE: '0.3.0' },
    smallest: { kind: 'test', file: 'cluster/upgrade/all-features.test.js' },
  },
  {
    name: 'first-steps',
    purpose: "the README's commands on three empty servers, from a clone and from a published client",
    minutes: 6,
    program: 'package/first-steps-run.js',
    smallest: { kind: 'trial', name: 'servers' },
  },
  {
    name: 'packages',
    purpose: 'the published packages are reproducible, install, upgrade, and run on both processors',
    minutes: 7,
    program: 'package/packages-run.js',
    smallest: { kind: 'trial', name: 'servers' },
  },
  {
    name: 'planted-bugs',
    purpose: 'the simulation finds each bug that is planted in the sources',
    minutes: 8,
    program: 'sim/planted/planted.test.js',
    environment: { SKEP_ALL_BUGS: '1' },
    smallest: { kind: 'test', file: 'sim/planted/planted.test.js' },
  },
  {
    name: 'machine-upgrade',
    purpose: '`machine upgrade` of four servers with edited settings, and back',
    minutes: 10,
    program: 'package/upgrade-run.js',
    smallest: { kind: 'trial', name: 'servers' },
  },
  {
    name: 'migrate-mesh',
    purpose: "TCP and UDP ports of the routing mesh of Debian 13's Docker go to Skep and back",
    minutes: 10,
    program: 'vm/migrate/mesh-run.js',
    environment: { SKEP_TEST_PATIENCE: '3' },
    smallest: { kind: 'none', reason: 'a swarm in the emulator needs minutes to start' },
  },
  {
    name: 'stack-kills',
    purpose: 'a manager is killed during each of 50 changes of stacks',
    minutes: 10,
    program: 'cluster/stack-kills-run.js',
    smallest: { kind: 'arguments', args: ['--rounds', '1', '--seed', '1'] },
  },
  {
    name: 'protection',
    purpose: 'random flags, labels, deploys and rollbacks open no protected address',
    minutes: 15,
    program: 'cluster/protection/protection-run.js',
    smallest: { kind: 'test', file: 'cluster/protection/protection.test.js' },
  },
  {
    name: 'same-answers',
    purpose: 'a node and Docker Engine answer 2,000 random requests alike',
    minutes: 15,
    program: 'docker-clients/same-answers/main.js',
    args: ['--seed', '1'],
    smallest: { kind: 'test', file: 'docker-clients/same-answers/same-answers.test.js' },
  },
  {
    name: 'clustered',
    purpose: 'etcd, Patroni, Redis and RabbitMQ stay one cluster through moves, outages and a restore',
    minutes: 25,
    program: 'cluster/clustered/main.js',
    smallest: { kind: 'arguments', args: ['--programs', 'etcd', '--events', 'update,reboot'] },
  },
  {
    name: 'simulation',
    purpose: '1,000 seeds of the simulation',
    minutes: 25,
    program: 'sim/run.js',
    smallest: { kind: 'test', file: 'sim/simulation.test.js' },
  },
  {
    name: 'service-changes',
    purpose: 'random commands of skep and docker have the result of a single command',
    minutes: 25,
    program: 'cluster/service-changes/service-changes-run.js',
    args: ['--seed', '1'],
    smallest: { kind: 'test', file: 'cluster/service-changes/service-changes.test.js' },
  },
  {
    name: 'database',
    purpose: 'PostgreSQL loses no row by a fault at any step of a move, a backup or a restore',
    minutes: 25,
    program: 'cluster/database/main.js',
    smallest: { kind: 'arguments', args: ['--only', 'move/copying/kill-target'] },
  },
  {
    name: 'total-loss',
    purpose: 'three hosts with PostgreSQL are backed up to MinIO, destroyed, and restored on others',
    minutes: 25,
    program: 'cluster/total-loss-run.js',
    needsConda: true,
    smallest: { kind: 'test', file: 'cluster/total-loss/total-loss.test.js' },
  },
  {
    name: 'mirror-database',
    purpose: 'PostgreSQL on a replicated volume of two emulated machines, which fail in every way',
    minutes: 45,
    program: 'vm/mirrors/database-run.js',
    environment: { SKEP_TEST_PATIENCE: '6' },
    smallest: { kind: 'none', reason: 'a swarm in the emulator needs minutes to start' },
  },
  {
    name: 'address-failover',
    purpose: 'how long visitors wait when the holder of an address loses power, beside keepalived',
    minutes: 6,
    program: 'cluster/addresses/failover-run.js',
    smallest: { kind: 'none', reason: 'it measures times; cluster/addresses/lan.test has the same faults' },
  },
  {
    name: 'migration-kills',
    purpose: 'a migration from Docker that is killed in each step, and undone',
    minutes: 8,
    program: 'cluster/migrate/kills-run.js',
    smallest: { kind: 'test', file: 'cluster/migrate/same-servers.test.js' },
  },
  {
    name: 'migration',
    purpose: 'the example stacks, Traefik and a large database under load move from Docker and back',
    minutes: 20,
    program: 'cluster/migrate/applications-run.js',
    needsConda: true,
    smallest: { kind: 'test', file: 'cluster/migrate/same-servers.test.js' },
  },
  {
    name: 'any-server',
    purpose:
      'a site with a replicated database behind one address, whose three emulated servers lose power in turn',
    minutes: 25,
    program: 'vm/mirrors/site-run.js',
    environment: { SKEP_TEST_PATIENCE: '6' },
    smallest: { kind: 'none', reason: 'a swarm in the emulator needs minutes to start' },
  },
  {
    name: 'mirror-pressure',
    purpose: 'DRBD on loop files does not hang when memory is short',
    minutes: 65,
    program: 'vm/mirrors/pressure.js',
    smallest: { kind: 'none', reason: 'a hang takes minutes to tell; the trial drbd uses the same guests' },
  },
  {
    name: 'soak',
    purpose: 'five hosts under faults and load lose no write, request or run, and do not grow',
    minutes: 65,
    program: 'cluster/soak/run.js',
    environment: { SKEP_TEST_PATIENCE: '8' },
    smallest: { kind: 'arguments', args: ['--minutes', '1', '--size', '0.1', '--seed', '1'] },
  },
  {
    name: 'emulator',
    purpose: "containers and networks on Debian's kernel: control groups 2, AppArmor, SELinux and WireGuard",
    minutes: 70,
    program: 'vm/run.js',
    args: ['tiny'],
    setup: ['sh', 'scripts/setup.sh', 'vm'],
    smallest: { kind: 'none', reason: 'the emulator needs minutes to boot' },
  },
  {
    name: 'systems',
    purpose: 'the package on emulated servers with systemd: install, upgrade, reboot, shares and purge',
    minutes: 70,
    program: 'vm/run.js',
    args: ['systems'],
    setup: ['sh', 'scripts/setup.sh', 'vm'],
    smallest: { kind: 'none', reason: 'the emulator needs minutes to boot' },
  },
];

export const FILES_OF_TRIALS: readonly string[] = TRIALS.flatMap(({ ownFiles = [] }) => ownFiles);
