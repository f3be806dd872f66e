/** Returns the value at `Spec.Labels`, or of each list item at `[].ID`. Undefined if one is missing. */
export function at(value: unknown, path: string): unknown {
  return path.split('.').reduce<unknown>((found, name) => {
    if (name === '[]') return Array.isArray(found) && found.length > 0 ? found : undefined;
    if (Array.isArray(found)) {
      const inner = found.map((item) => at(item, name));
      return inner.includes(undefined) ? undefined : inner;
    }
    return (found as Readonly<Record<string, unknown>> | undefined | null)?.[name];
  }, value);
}

const filters = (value: Readonly<Record<string, unknown>>) =>
  `filters=${encodeURIComponent(JSON.stringify(value))}`;

/** A request of a tool, and the fields that it reads. `{task}` and similar names are replaced with IDs of the test. */
export interface ToolRequest {
  readonly request: string;
  readonly reads: readonly string[];
  readonly body?: unknown;
}

/** Requests from the source code of these tools. programs.test.ts runs other tools directly. */
export const TOOL_REQUESTS: Readonly<Record<string, readonly ToolRequest[]>> = {
  'Traefik finds services with their networks and tasks': [
    { request: 'GET /v1.24/version', reads: ['ApiVersion', 'Version'] },
    {
      request: 'GET /v1.24/services',
      reads: [
        '[].ID',
        '[].Spec.Name',
        '[].Spec.Labels',
        '[].Spec.EndpointSpec.Mode',
        '[].Endpoint.VirtualIPs.[].Addr',
      ],
    },
    { request: `GET /v1.24/networks?${filters({ scope: { swarm: true } })}`, reads: ['[].Id', '[].Name'] },
    {
      request: `GET /v1.24/tasks?${filters({ service: { '{service}': true }, 'desired-state': { running: true } })}`,
      reads: [
        '[].Slot',
        '[].Status.State',
        '[].NetworksAttachments.[].Network.ID',
        '[].NetworksAttachments.[].Addresses',
      ],
    },
    { request: 'GET /v1.24/nodes/{node}', reads: ['Status.Addr'] },
  ],
  "Portainer's snapshot counts all objects": [
    { request: 'GET /_ping', reads: [] },
    {
      request: 'GET /v1.41/info',
      reads: [
        'Swarm.ControlAvailable',
        'Swarm.NodeID',
        'ServerVersion',
        'NCPU',
        'MemTotal',
        'Plugins.Volume',
      ],
    },
    {
      request: 'GET /v1.41/nodes',
      reads: ['[].Description.Resources.NanoCPUs', '[].Description.Resources.MemoryBytes'],
    },
    { request: 'GET /v1.41/services', reads: ['[].Spec.Labels'] },
    {
      request: 'GET /v1.41/containers/json?all=1',
      reads: ['[].State', '[].Labels', '[].Names', '[].Status'],
    },
    { request: 'GET /v1.41/containers/{container}/json', reads: ['HostConfig', 'State.Running'] },
    { request: 'GET /v1.41/images/json', reads: ['[].Id', '[].RepoTags', '[].Size'] },
    { request: 'GET /v1.41/volumes', reads: ['Volumes.[].Name', 'Volumes.[].Driver'] },
    { request: 'GET /v1.41/networks', reads: ['[].Id', '[].Scope', '[].IPAM.Config'] },
    { request: 'GET /v1.41/version', reads: ['Version', 'ApiVersion', 'Os', 'Arch'] },
  ],
  'the visualizer draws nodes with their tasks': [
    {
      request: 'GET /nodes',
      reads: [
        ...['ID', 'Status.State', 'Spec.Role', 'Spec.Labels', 'Description.Hostname'],
        ...[
          'Description.Resources.MemoryBytes',
          'Description.Platform.Architecture',
          'Description.Platform.OS',
        ],
      ].map((name) => `[].${name}`),
    },
    {
      request: 'GET /tasks',
      reads: [
        ...['ID', 'NodeID', 'ServiceID', 'UpdatedAt', 'DesiredState', 'Status.State'],
        ...['Status.ContainerStatus.ContainerID', 'Spec.ContainerSpec.Image'],
      ].map((name) => `[].${name}`),
    },
    { request: 'GET /services', reads: ['[].ID', '[].Spec.Name'] },
    { request: 'GET /containers/{taskContainer}/json', reads: ['Id', 'Config.Image'] },
  ],
  'swarm-cronjob restarts a service on schedule': [
    {
      request: `GET /v1.41/services?${filters({ label: { kind: true, 'kind=test': true } })}`,
      reads: ['[].ID', '[].Spec.Name', '[].Spec.Mode.Replicated.Replicas', '[].UpdatedAt'],
    },
    {
      request: `GET /v1.41/services?${filters({ name: { tool: true } })}`,
      reads: ['[].Spec.TaskTemplate.ContainerSpec'],
    },
    {
      request: `GET /v1.41/tasks?${filters({ service: { '{service}': true } })}`,
      reads: ['[].NodeID', '[].UpdatedAt'],
    },
    { request: 'GET /v1.41/services/{service}', reads: ['Version.Index', 'Spec.TaskTemplate'] },
    { request: 'GET /v1.41/nodes/{node}', reads: ['Description.Hostname'] },
    {
      request: `GET /v1.41/events?since=1&until={now}&${filters({ type: { service: true } })}`,
      reads: ['Type', 'Action', 'Actor.Attributes.name'],
    },
  ],
  'Swarmpit shows all objects of a swarm': [
    {
      request: 'GET /v1.44/services',
      reads: ['[].Version.Index', '[].CreatedAt', '[].Spec.Mode', '[].Spec.TaskTemplate.Networks.[].Target'],
    },
    {
      request: `GET /v1.44/tasks?${filters({ node: ['{node}'], 'desired-state': ['running'] })}`,
      reads: ['[].ID', '[].Version.Index', '[].Spec.ContainerSpec.Image'],
    },
    {
      request:
        'GET /v1.44/services/{service}/logs?details=true&stdout=true&stderr=true&timestamps=true&tail=2000',
      reads: [],
    },
    {
      request: 'GET /v1.44/nodes',
      reads: [
        '[].Description.Engine.Plugins.[].Type',
        '[].Description.Engine.EngineVersion',
        '[].Status.Addr',
      ],
    },
    { request: 'GET /v1.44/networks', reads: ['[].Created', '[].Internal', '[].Labels'] },
    {
      request: 'POST /v1.44/secrets/create',
      body: { Name: 'tool', Data: 'd2F4' },
      reads: ['ID'],
    },
    { request: 'GET /v1.44/secrets', reads: ['[].ID', '[].Version.Index', '[].Spec.Name', '[].UpdatedAt'] },
    { request: 'GET /v1.44/images/hello-web:1/json', reads: ['Config'] },
    { request: 'GET /v1.44/volumes', reads: ['Volumes.[].Mountpoint', 'Volumes.[].Scope'] },
    { request: 'GET /v1.44/system/df', reads: ['LayersSize', 'Images', 'Containers', 'Volumes'] },
  ],
  'lazydocker and ctop follow containers': [
    { request: 'GET /v1.25/containers/json?all=1', reads: ['[].Id', '[].Names', '[].State', '[].Labels'] },
    {
      request: 'GET /v1.25/containers/{container}/json',
      reads: [
        ...['Name', 'Created', 'Config.Image', 'Config.Env', 'State.Status', 'State.StartedAt'],
        ...['NetworkSettings.Networks.bridge.IPAddress', 'NetworkSettings.Ports'],
      ],
    },
    {
      request: 'GET /v1.25/containers/{container}/stats?stream=0',
      reads: [
        ...['read', 'pids_stats.current', 'cpu_stats.cpu_usage.total_usage', 'cpu_stats.system_cpu_usage'],
        ...['cpu_stats.online_cpus', 'precpu_stats.cpu_usage.total_usage', 'memory_stats.usage'],
        ...['memory_stats.limit', 'memory_stats.stats', 'networks.eth0.rx_bytes'],
        ...['blkio_stats.io_service_bytes_recursive.[].op'],
      ],
    },
    { request: 'GET /v1.25/containers/{container}/top', reads: ['Titles', 'Processes'] },
    { request: 'GET /v1.25/images/hello-web:1/history', reads: ['[].Id', '[].CreatedBy', '[].Size'] },
    {
      request: `GET /v1.25/events?since=1&until={now}&${filters({ type: { container: true } })}`,
      reads: ['id', 'status', 'Type', 'Action'],
    },
    { request: 'GET /v1.25/info', reads: ['ID', 'Driver', 'Images', 'Name'] },
  ],
  // cAdvisor then reads a file of Docker's image store: https://github.com/google/cadvisor/issues/3643
  'cAdvisor finds a container by its cgroup': [
    { request: 'GET /v1.41/info', reads: ['Driver', 'DockerRootDir', 'KernelVersion', 'OperatingSystem'] },
    { request: 'GET /v1.41/version', reads: ['Version', 'ApiVersion'] },
    {
      request: 'GET /v1.41/containers/{group}/json',
      reads: [
        ...['Created', 'Name', 'Config.Labels', 'Config.Image', 'Config.Env', 'State.Pid', 'RestartCount'],
        ...['HostConfig.NetworkMode', 'NetworkSettings.IPAddress'],
      ],
    },
  ],
};
