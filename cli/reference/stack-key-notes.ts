/*
 * What the reference says about the keys that have no row in the table of settings, because their meaning is written by
 * hand in stack/. A key with a note is not split into the keys below it.
 */

export type Notes = Readonly<Record<string, string>>;

export const SERVICE_NOTES: Notes = {
  build: '[Builds the image](#build)',
  extends: 'Takes the keys of another `service`, optionally from another `file`',
  label_file: 'Files with container labels',
  profiles: 'The service is only deployed if `--profile` or `COMPOSE_PROFILES` selects one of these',
  expose:
    'Not needed: services in the same network reach all ports of each other. `skep compose` declares the ports, like `--expose`',
  tmpfs: 'Paths for tmpfs mounts',
  gpus: 'GPUs to reserve, as generic resources',
  network_mode:
    '`host`, or `service:NAME` for a [sidecar](../run/stacks.md#sidecars). `bridge` and `default` have no effect; other values are ignored with a warning',
  restart: '`no`, `always`, `unless-stopped` or `on-failure[:TIMES]`, if there is no `deploy.restart_policy`',
  scale: 'Like `deploy.replicas`, which takes precedence',
  'deploy.resources.reservations.devices': 'GPUs to reserve. Other devices are ignored with a warning',
};

/** Keys that are ignored with a warning, other than those that the code lists in tables. */
export const IGNORED_NOTES: Notes = {
  'blkio_config.weight_device': '`blkio_config.weight` applies to all devices',
};

/** The page that explains each of Skep's extensions of a service. */
export const EXTENSION_PAGES: Notes = {
  'x-ingress': '../run/ingress.md',
  'x-schedule': '../run/schedules.md',
  'x-before-deploy': '../run/updates.md',
  'x-after-deploy': '../run/updates.md',
  'deploy.x-autoscale': '../run/autoscaling.md',
  'deploy.x-canary': '../run/updates.md',
  'deploy.x-blue-green': '../run/updates.md',
};

const NO_EFFECT = 'No effect';

export const BUILD_NOTES: Notes = {
  context: 'The folder to build from. An address, such as that of a git repository, is refused',
  dockerfile: 'The Dockerfile, relative to the context',
  dockerfile_inline: 'The text of a Dockerfile. Refused together with `dockerfile`',
  args: 'Build arguments. A name alone takes its value from the environment',
  target: 'The stage to build',
  labels: 'Labels of the image',
  tags: 'More names for the image',
  secrets: 'Secrets of the files for `RUN --mount=type=secret`. External ones are refused',
  network: 'The network of `RUN` instructions',
  extra_hosts: 'Lines for `/etc/hosts` during the build',
  entitlements: 'Privileges that `RUN` instructions may ask for',
  no_cache: 'Runs all steps again',
  pull: 'Pulls the base images again',
  platforms: 'The platform of the image. Further entries are ignored with a warning',
  additional_contexts: 'Contexts by name: folders, `docker-image://NAME` or `service:NAME`',
  cache_from: 'Not needed: the node caches each step',
  cache_to: 'Not needed: the node caches each step',
  isolation: NO_EFFECT,
  provenance: NO_EFFECT,
  sbom: NO_EFFECT,
};

export const FILE_NOTES: Notes = {
  services: '[Services](#services) by name',
  networks: '[Networks](#networks) by name',
  volumes: '[Volumes](#volumes) by name',
  secrets: '[Secrets](#secrets-and-configs) by name',
  configs: '[Configs](#secrets-and-configs) by name',
  include: 'Other files whose services, networks and so on belong to the stack',
  name: 'The name of the project. `skep stack deploy` takes the name from its argument instead',
  version: NO_EFFECT,
  models: 'Ignored with a warning: run them as services',
  'x-rollback-on-failure':
    '`true` [takes a deploy back](../run/stacks.md#history-and-rollback) that fails or lasts over 10 minutes; a duration sets another limit',
};

const OF_ALL_OBJECTS: Notes = {
  name: 'The name in the swarm, instead of `STACK_KEY`',
  external: 'The stack uses it, but does not create or remove it',
};

export const NETWORK_NOTES: Notes = {
  ...OF_ALL_OBJECTS,
  driver: '`overlay`. `bridge` is replaced by it, with a warning',
  driver_opts: '`encrypted` encrypts the traffic. Other options are ignored with a warning',
  internal: 'Tasks have no access to the outside through this network',
  attachable: 'Single containers can join',
  enable_ipv4: '`false` is ignored with a warning',
  enable_ipv6: 'Tasks also get IPv6 addresses',
  labels: 'Labels of the network',
  'ipam.config':
    'One subnet for IPv4 and one for IPv6, with `subnet`, `ip_range`, `gateway` and `aux_addresses`',
  'ipam.driver': 'Other drivers than the default are ignored with a warning',
  'ipam.options': 'Ignored with a warning',
};

export const VOLUME_NOTES: Notes = {
  ...OF_ALL_OBJECTS,
  external: 'Its name gets no prefix',
  driver: '`local`, or [a driver](../run/volume-drivers.md)',
  driver_opts: 'Options of the driver. `size` of a local volume is ignored with a warning',
  labels: 'Ignored with a warning',
  'x-replicas': '`{copies: 2, size: 20g}` makes it a [replicated volume](../run/replicated-volumes.md)',
  'x-backup': '[Backups](../operate/backups.md) of the volume, with the keys below',
};

export const BACKUP_NOTES: Notes = {
  to: 'The storage for the backups',
  schedule: 'The times of the backups, as in cron',
  'time-zone': 'Time zone of the schedule (default UTC)',
  keep: 'The backups to keep, such as `7,daily=14` (default all)',
  before: 'A command to run before each backup',
  'before-service': 'The service that runs this command, if several mount the volume',
  'before-timeout': 'Maximum time for this command',
  pause: 'Pauses the containers during the backup',
  stop: 'Stops the containers during the backup. Refused together with `pause`',
  secret: 'The secret with the credentials of the storage',
};

export const SECRET_NOTES: Notes = {
  ...OF_ALL_OBJECTS,
  file: 'The file with the content',
  environment: 'The variable with the content',
  content: 'The content itself. Only one of these three keys is allowed',
  labels: 'Labels of the secret or config',
  template_driver: '`golang` makes the content a template. Other values are refused',
  driver: 'Refused: Skep has no drivers for secrets',
  driver_opts: 'No effect on a secret, refused for a config',
};
