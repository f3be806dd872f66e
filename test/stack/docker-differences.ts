// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of stack files look like those of templates.
/** An intended difference between Skep and Docker in the result of a stack file. */
export interface Difference {
  /** The name of the case, or `*` for all. */
  readonly name: string;
  /** `refused`, `accepted`, or the end of the path of a field. */
  readonly what: string;
  readonly reason: string;
}

function inSpecification(...names: readonly string[]): readonly Difference[] {
  return names.map((name) => ({ name, what: 'accepted', reason: 'the Compose specification allows it' }));
}

/** Differences in the output of `docker stack config`. */
export const PRINTED: readonly Difference[] = [
  ...inSpecification(
    ...['compose-spec__compose-go__extends-reset', 'traefik__traefik__compose-minimal', 'version 2.4'],
    ...[
      'version 3.14 (too new)',
      'top key name:',
      'profiles',
      'pull_policy',
      'platform',
      'runtime',
      'group_add',
    ],
    ...['mem_limit', 'x- inside deploy', 'depends_on map', 'labels with a bool', 'environment bool'],
    ...['published as text', 'cpus number', 'devices (GPU)', 'replicas text', 'volume tmpfs size text'],
    ...['config content', 'secret mode text', '${V:+alt}', 'env_file long'],
    ...['two files: version differs'],
  ),
  ...['command empty string', 'command empty list'].map((name) => ({
    name,
    what: 'command',
    reason: 'an empty command removes the command of an earlier file, so it is printed',
  })),
  { name: 'service name a number', what: 'accepted', reason: 'a name is a string, with or without quotes' },
  {
    name: '*',
    what: 'depends_on',
    reason: 'Skep uses the conditions, so it is a mapping; unknown services cause a warning',
  },
  {
    name: '*',
    what: 'env_file',
    reason: 'its variables are in environment, so that the printed file needs no other file',
  },
  {
    name: 'two documents',
    what: 'services.b',
    reason: 'later documents are merged into the first, not ignored',
  },
  {
    name: 'docker__cli__loader-full-example',
    what: 'x-cluster-spec.accessibility_requirements.requisite',
    reason: 'extension fields (x-…) are not changed',
  },
  {
    name: 'docker__cli__loader-full-example',
    what: 'x-cluster-spec.capacity_range.required_bytes',
    reason: 'extension fields (x-…) are not changed',
  },
  {
    name: 'docker__cli__loader-full-example',
    what: 'x-cluster-spec.capacity_range.limit_bytes',
    reason: 'extension fields (x-…) are not changed',
  },
  { name: 'docker__cli__loader-full-example', what: 'file', reason: 'an empty name is not the folder' },
  {
    name: 'docker__cli__testdata-stack-with-named-resources',
    what: 'refused',
    reason: 'the engine refuses mounts at relative paths; Skep reports the line',
  },
  {
    name: '*',
    what: 'build.context',
    reason: 'paths are absolute, so that the printed file works in other folders',
  },
  { name: 'port with IP', what: 'ports', reason: 'the address is kept for standalone containers' },
  {
    name: 'docker__cli__loader-full-example',
    what: 'ports',
    reason: 'the address is kept for standalone containers',
  },
  { name: 'volume forms', what: 'volumes', reason: 'd:/d means a volume named d, not a Windows drive' },
  {
    name: 'volume not declared',
    what: 'volumes',
    reason: 'd:/d means a volume named d, not a Windows drive',
  },
  { name: 'volume create_host_path', what: 'volumes', reason: 'it is kept to cause a warning' },
  { name: 'volume windows path', what: 'refused', reason: 'nodes are Linux' },
  {
    name: 'secret file + external',
    what: 'file',
    reason: 'paths are absolute, so that the printed file works in other folders',
  },
  {
    name: 'interpolation forms',
    what: 'environment.B',
    reason: '$SET-x is a variable and "-x"; only braces have defaults',
  },
  { name: 'nested default', what: 'environment.A', reason: 'a default can contain variables' },
  {
    name: 'two files: ports 443 tcp+udp, then a file without ports',
    what: 'ports',
    reason: 'a file without ports does not remove ports',
  },
  {
    name: 'two files: secrets',
    what: 'secrets',
    reason: 'a secret can have several targets, so secrets are merged by target',
  },
];

/** Differences in the API requests of `docker stack deploy`. */
export const DEPLOYED: readonly Difference[] = [
  ...inSpecification('compose-spec__compose-go__extends-reset', 'traefik__traefik__compose-minimal'),
  {
    name: 'docker__cli__testdata-stack-with-named-resources',
    what: 'refused',
    reason: 'the engine refuses mounts at relative paths; Skep reports the line',
  },
  { name: '*', what: 'LogDriver.Options.tag', reason: 'json-file has no tag, which causes a warning' },
  {
    name: 'chrisbecke__swarm-stacks__mattermost-mattermost-stack',
    what: 'ContainerSpec.Env',
    reason: 'a name without a value is omitted if the variable is not set',
  },
  {
    name: 'chrisbecke__swarm-stacks__mattermost-mattermost-stack',
    what: 'ContainerSpec.Mounts',
    reason: 'Skep supports tmpfs; Docker ignores it',
  },
  {
    name: 'portainer__templates__fdo-docker-stack',
    what: 'TaskTemplate.Networks',
    reason: 'Skep supports network_mode: host; Docker ignores it',
  },
  {
    name: 'portainer__templates__fdo-docker-stack',
    what: 'networks/create s_default is missing',
    reason: 'services with network_mode: host do not need the default network',
  },
  {
    name: 'portainer__templates__liveswitch-docker-stack',
    what: 'TaskTemplate.Networks',
    reason: 'Skep supports network_mode: host; Docker ignores it',
  },
  {
    name: 'portainer__templates__liveswitch-docker-stack',
    what: 'networks/create s_default is missing',
    reason: 'services with network_mode: host do not need the default network',
  },
  {
    name: 'portainer__templates__openamt-docker-compose',
    what: 'ContainerSpec.Env',
    reason: 'a name without a value is omitted if the variable is not set',
  },
  {
    name: 'portainer__templates__openamt-docker-compose',
    what: 'Driver',
    reason: 'services cannot join a bridge: the network is an overlay',
  },
];
