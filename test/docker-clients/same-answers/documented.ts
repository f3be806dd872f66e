import { hostname } from 'node:os';

import type { Difference } from './compare.ts';

interface Documented {
  readonly why: string;
  /** The kind of request and the path in its response. */
  readonly where: RegExp;
  /** The values of Docker and Skep. Absent: any value. */
  readonly real?: RegExp;
  readonly own?: RegExp;
}

/** Properties of each engine in the test. */
const ENGINES: readonly Documented[] = [
  {
    why: 'Each engine stores containers and volumes in separate folders.',
    where: /\.(?:(?:ResolvConf|Hostname|Hosts|Log)Path|Mounts\[\]\.Source|Mountpoint)$/,
    real: /^(?:"\/tmp\/(?:skep-tests-\d+\/)?skep-engine-|""$)/,
  },
  {
    why: 'Each engine starts separate processes.',
    where: /^(?:container inspect \.State\.Pid|task list \[\]\.Status\.ContainerStatus\.PID)$/,
    real: /^[1-9]/,
    own: /^[1-9]/,
  },
  {
    why: 'Namespaces and endpoints have no IDs in Skep.',
    where: /\.(?:SandboxID|SandboxKey|EndpointID)$/,
    own: /^(?:""|undefined|"\/proc\/\d+\/ns\/net")$/,
  },
  {
    why: 'The test sets the host name of the node.',
    where: /^container inspect \.Config\.Hostname$/,
    real: new RegExp(`^"${hostname()}"$`),
    own: /^"node"$/,
  },
  {
    why: 'Each engine counts changes separately.',
    where: /^(?:service|task) .*\.Version\.Index$/,
    real: /^\d+$/,
    own: /^\d+$/,
  },
  {
    why: 'The engines can create containers in different seconds.',
    where: /^container list \[\]\.Created$/,
  },
  {
    why: 'The time and number of health checks vary.',
    where: /^container inspect \.State\.Health\.(?:Status|FailingStreak|Log)/,
  },
];

const NETWORKS: readonly Documented[] = [
  {
    why: 'Each engine chooses subnets for the default bridge and for networks without one.',
    where: /\.(?:IPAddress|IPPrefixLen|IPv4Address|IPAM\.Config\[\]\.(?:Subnet|Gateway))$/,
    real: /^(?:"172\.|16$)/,
  },
  {
    why: 'Containers in user-defined networks get free addresses in any order.',
    where: /\.(?:IPAddress|IPv4Address)$/,
    real: /^"10\.77\.1\./,
    own: /^"10\.77\.1\./,
  },
  {
    why: 'A container already has its addresses before it is started.',
    where: /\.Networks\.[^.]+\.(?:IPAddress|IPPrefixLen)$/,
    real: /^(?:""|0|undefined)$/,
  },
  {
    why: 'The top-level address is also set for containers outside the default bridge.',
    where: /^container inspect \.NetworkSettings\.IPAddress$/,
    real: /^""$/,
  },
  {
    why: 'The gateway of a network is also shown if it is the default.',
    where: /^network (?:inspect|list) .*\.IPAM\.Config\[\]\.Gateway$/,
    real: /^undefined$/,
  },
  {
    why: 'The node itself is the gateway of all networks, with one address.',
    where: /Gateway$/,
    own: /^"169\.254\.1\.2"$/,
  },
  {
    why: 'The ID of a network is also shown before the container is started.',
    where: /\.Networks\.[^.]+\.NetworkID$/,
    real: /^(?:""|undefined)$/,
  },
  {
    why: 'Only requested aliases are shown, without the container ID, as in newer engines.',
    where: /^container inspect .*\.Aliases$/,
  },
  {
    why: 'Networks have no bridge device with options.',
    where: /^network (?:inspect|list) .*\.Options\.com\.docker\.network\./,
    own: /^undefined$/,
  },
  {
    why: 'EnableIPv4 is shown, as in newer engines.',
    where: /^network (?:inspect|list) .*\.EnableIPv4$/,
    real: /^undefined$/,
  },
  {
    why: 'Built-in networks have no creation time.',
    where: /^network (?:list|inspect) (?:\[\])?\.Created$/,
    own: /^"0001-/,
  },
  {
    why: 'The default mode is shown as the name of its network.',
    where: /\.HostConfig\.NetworkMode$/,
    real: /^"default"$/,
    own: /^"(?:bridge|n1)"$/,
  },
  {
    why: 'Published ports need not be exposed.',
    where: /^container (?:list \[\]\.Ports|inspect \.NetworkSettings\.Ports\.80\/tcp)/,
    real: /^(?:undefined|1|7070)$/,
    own: /^(?:1|2|80|7070|18080|"18080"|"0\.0\.0\.0"|"::"|"tcp")$/,
  },
  {
    why: 'A missing network is refused immediately, and not at the next start.',
    where: /^(?:container create|network connect) status$/,
    real: /^"20/,
    own: /no such network/,
  },
  {
    why: 'Containers join the default bridge without aliases and addresses.',
    where: /^network (?:dis)?connect status$/,
    own: /bridge\W* is not a user-defined network|cannot join the default bridge with/,
  },
  {
    why: 'A link can refer to a container that is not running yet.',
    where: /^container (?:create|start|restart) status$/,
    real: /Cannot link to a non running container|could not get container for/,
    own: /^"20/,
  },
  {
    why: 'Lists contain only one name of a container, without links.',
    where: /^container list \[\]\.Names$/,
    real: / \| /,
  },
  {
    why: 'A container whose network is shared must already exist.',
    where: /^container create status$/,
    real: /^"201/,
    own: /No such container/,
  },
  {
    why: 'A container with a shared network and others is refused when it is created, and not at its start.',
    where: /^container create status$/,
    real: /^"201/,
    own: /network container:\w+ cannot be combined with other networks/,
  },
];

const CONTAINERS: readonly Documented[] = [
  {
    why: 'A log option that does less than in Docker gets a warning.',
    where: /^container create \.Warnings$/,
    real: /^null$/,
    own: /^"only docker logs --details shows [^|]+$/,
  },
  {
    why: 'Images and containers share unpacked layers, and have no separate folders.',
    where: /^(?:image|container) inspect \.(?:GraphDriver\.|Driver$)/,
  },
  {
    why: 'Skep runs containers itself, without runc.',
    where: /\.HostConfig\.Runtime$/,
    real: /^"runc"$/,
    own: /^"skep"$/,
  },
  {
    why: 'Tools recreate containers from the inspection, and Skep accepts no list of masked paths.',
    where: /\.HostConfig\.(?:Masked|Readonly)Paths$/,
    own: /^null$/,
  },
  {
    why: 'A missing restart policy is shown as "no", as in newer engines.',
    where: /\.HostConfig\.RestartPolicy\.Name$/,
    real: /^""$/,
    own: /^"no"$/,
  },
  {
    why: 'Containers have private cgroup namespaces, as on engines with cgroup v2.',
    where: /\.HostConfig\.CgroupnsMode$/,
    real: /^"host"$/,
    own: /^"private"$/,
  },
  {
    why: 'The stop timeout is also shown if it is the default.',
    where: /^container inspect \.Config\.StopTimeout$/,
    real: /^undefined$/,
    own: /^10$/,
  },
  {
    why: 'The times of a health check are also shown if they are the defaults.',
    where: /\.Healthcheck\.(?:Interval|Timeout|Retries|StartPeriod|StartInterval)$/,
    real: /^undefined$/,
  },
  {
    why: 'A health check without a command is ignored with its times.',
    where: /\.Healthcheck\.Interval$/,
    own: /^undefined$/,
  },
  {
    why: 'Capabilities have a prefix, as in newer engines.',
    where: /^container inspect \.HostConfig\.Cap(?:Add|Drop)$/,
    real: /^"NET_ADMIN"$/,
    own: /^"CAP_NET_ADMIN"$/,
  },
  {
    why: 'A privileged container has only the requested SELinux options.',
    where: /^container inspect \.HostConfig\.SecurityOpt$/,
    real: /label=disable/,
  },
  {
    why: 'Unknown conditions are refused, as in newer engines.',
    where: /^container wait status$/,
    real: /^"(?:200|0 )/,
    own: /unknown wait condition/,
  },
  {
    why: 'The test machine may lack capabilities that runc requires.',
    where: /^container (?:re)?start status$/,
    real: /unable to apply caps/,
  },
  {
    why: 'The error of a program that cannot start has a different text.',
    where: /^(?:exec start \.|container inspect \.State\.Error$)/,
    real: /OCI runtime (?:exec|create) failed|network .+ not found|unable to find user/,
    own: /executable file not found|no longer exists on this node|unable to find user/,
  },
  {
    why: 'A missing program has the exit code 127, as in newer engines (moby 48552).',
    where: /^exec inspect \.ExitCode$/,
    real: /^126$/,
    own: /^127$/,
  },
  {
    why: 'An exec can also be inspected after its container has ended.',
    where: /^exec inspect status$/,
    real: /No such exec/,
    own: /^"200/,
  },
  {
    why: 'An exec can be started only once, as in newer engines.',
    where: /^exec start status$/,
    own: /has already run/,
  },
  {
    why: 'Both engines refuse to start an exec in a stopped container.',
    where: /^exec start status$/,
    real: /No such exec/,
    own: /not running/,
  },
];

const IMAGES_AND_VOLUMES: readonly Documented[] = [
  {
    why: 'Images have no information about their origin.',
    where:
      /^image inspect \.(?:Comment|Container|ContainerConfig\..*|DockerVersion|Parent|Metadata\.LastTagTime)$/,
  },
  {
    why: 'Image sizes are those of the stored files.',
    where: /^image inspect \.(?:Virtual)?Size$/,
  },
  {
    why: 'The reclaimed space includes the size of folders.',
    where: /^(?:container|volume) prune \.SpaceReclaimed$/,
    own: /^[1-9]/,
  },
  {
    why: 'A refused container leaves no volumes behind.',
    where: /^volume (?:create \.Labels\.\w+|(?:inspect|remove) status)$/,
    real: /^(?:undefined$|"20)/,
    own: /^(?:"[bc]?"$|"404 .*no such volume)/,
  },
];

const SERVICES: readonly Documented[] = [
  {
    why: 'An image without a tag is shown with the default tag.',
    where: /^(?:service|task) .*\.ContainerSpec\.Image$/,
    real: /^"box"$/,
    own: /^"box:latest"$/,
  },
  {
    why: 'Proxies need the mode of an endpoint to find the address of a service.',
    where: /^service .*\.(?:EndpointSpec|Endpoint\.Spec)\.Mode$/,
    real: /^undefined$/,
    own: /^"(?:vip|dnsrr)"$/,
  },
  {
    why: 'A change of the mode gets a 4xx status.',
    where: /^service (?:update|scale) status$/,
    real: /service mode change is not allowed/,
    own: /the mode cannot be changed/,
  },
  {
    why: 'Isolation does not exist on Linux.',
    where: /^(?:service|task) .*\.ContainerSpec\.Isolation$/,
    real: /^"default"$/,
  },
  {
    why: 'Tasks contain the defaults for missing settings of their service.',
    where: /^task list \[\]\.Spec\.(?:ContainerSpec\.StopGracePeriod|RestartPolicy\.\w+)$/,
    real: /^undefined$/,
  },
  {
    why: 'The previous specification is the last one that ran, and is kept by updates without changes.',
    where: /^service (?:inspect|list) (?:\[\])?\.PreviousSpec\./,
  },
  {
    why: 'Tasks are replaced only if necessary, and otherwise there is no update status.',
    where: /^service (?:inspect|list) (?:\[\])?\.UpdateStatus\./,
    own: /^undefined$/,
  },
];

const REFUSALS: readonly Documented[] = [
  {
    why: 'A request with two errors can be refused for either one.',
    where:
      /^(?:(?:container|network|volume|exec|service) create|container (?:signal|rename)|service (?:update|scale)) status$/,
    real: /^"4/,
    own: /^"4/,
  },
  {
    why: 'The status is 4xx instead of 500, as in newer engines.',
    where: / status$/,
    real: /^"500/,
    own: /^"4/,
  },
];

/** Known differences with their reason. */
const DOCUMENTED: readonly Documented[] = [
  ...ENGINES,
  ...NETWORKS,
  ...CONTAINERS,
  ...IMAGES_AND_VOLUMES,
  ...SERVICES,
  ...REFUSALS,
];

/** Returns the reason for a known difference, or undefined. */
export function whyDocumented({ where, real, own }: Difference): string | undefined {
  const fits = (pattern: RegExp | undefined, value: unknown) =>
    pattern?.test(JSON.stringify(value) ?? 'undefined') ?? true;
  return DOCUMENTED.find((one) => one.where.test(where) && fits(one.real, real) && fits(one.own, own))?.why;
}
