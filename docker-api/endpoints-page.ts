import { formatApiVersion, MAX_API_VERSION, MIN_API_VERSION } from './api-version.ts';
import type { MissingRoute, Route } from './endpoint.ts';

const NEWEST = formatApiVersion(MAX_API_VERSION);
const OLDEST = formatApiVersion(MIN_API_VERSION);

const INTRODUCTION = `Every node supports Docker's API: the \`docker\` command line, and programs and scripts that use the API. On the node itself, this setting selects it:

    export DOCKER_HOST=unix:///run/skep/docker.sock
    docker run --rm -it debian bash

- **Access:** root and the members of the group \`skep\` can use the socket, which [makes them root](../operate/security.md#who-is-root).
- **Docker's own path:** on a node without Docker Engine, \`/var/run/docker.sock\` is a link to this socket while \`skepd\` runs, so clients need no setting. \`skepd\` never replaces a file at that path, and creates no link with \`--no-docker-link\` or another \`--run-root\`. \`--docker-socket PATH\` creates a second socket; if another daemon already uses that path, \`skepd\` does not start.
- **Containers** get the socket with \`-v /run/skep/docker.sock:/var/run/docker.sock\`, and services with \`--mount type=bind,src=/run/skep/docker.sock,dst=/var/run/docker.sock\`. They keep it when \`skepd\` restarts or is upgraded. While the daemon is stopped, connections are refused.
- **Playground:** \`skep playground exec h1 -- docker ps\` works without a setting.
- **Versions:** Skep supports API versions ${OLDEST} to ${NEWEST}.
- **Tasks** are in \`docker ps\` with the same labels as in a Docker swarm. Only their service can start, rename or remove their containers.
- **Builds:** \`docker build\`, \`docker buildx bake\` and \`docker compose build\` have the same result as \`skep build\`, with buildx and with the classic builder ([builds](../run/builds.md#with-dockers-clients)).

Services that watch the swarm, such as Traefik, Portainer, or Prometheus with \`dockerswarm_sd_configs\`, need to run on a manager with the socket at its usual path:

    skep service create --constraint node.role==manager --mount type=bind,source=/run/skep/docker.sock,target=/var/run/docker.sock …

A service has no address of its own in the ingress network. If it publishes ports, its \`VirtualIPs\` end with \`169.254.1.2\` for that network, where containers reach the published ports of their node. The entry is left out for services with Traefik's label \`lbswarm\`.

cAdvisor also reads files of Docker's image store, so it shows control groups without the names of their containers.

All images and containers share their unpacked layers, so \`GraphDriver.Data\` of an image is empty. For a running container it has \`MergedDir\`, the path of its files on the node.

The same rules apply as for Skep's own commands: see [containers](../run/containers.md), [images](../run/images.md) and [networks](../run/networks.md). An unsupported field causes an error with its name and an alternative; it is never ignored.

## A permanent socket

With [skepd-docker.socket](../skepd-docker.socket) in \`/etc/systemd/system/\`, systemd keeps the socket. Requests then wait while \`skepd\` restarts, instead of being refused:

    systemctl stop skepd
    systemctl enable --now skepd-docker.socket
    systemctl start skepd

A request then also starts \`skepd\`. To stop both, run \`systemctl stop skepd-docker.socket skepd\`.

## Clients over SSH

    docker -H ssh://root@HOST service ls

The client runs \`docker system dial-stdio\` on the node:

| the node has | what answers |
|---|---|
| nothing of Docker | Skep. Its Debian package and its archive link \`/usr/bin/docker\` to a script with this one command. Installing Docker's client replaces the link, and removing Skep removes it. After an installation with npm, install Docker's client |
| Docker's client | Skep, through the link at \`/var/run/docker.sock\` |
| Docker Engine | Docker Engine. For Skep, add the path: \`ssh://root@HOST/run/skep/docker.sock\` |

## Clients on other machines

Managers accept remote clients over TLS if \`skepd\` runs with \`--docker-tcp 0.0.0.0:2376\`. Each client needs a context, which a manager creates:

    skep context export hive                                      # on the manager: creates hive.dockercontext
    docker context import hive hive.dockercontext                 # on the client
    docker --context hive service ls

- The file gives the [rights of root](../operate/security.md#who-is-root) on all nodes. Protect it like a private key.
- It contains the address of the manager that created it, or the one from \`--address HOST[:PORT]\`, for example a DNS name or a load balancer. All managers accept the client.
- It is valid for a year, or for the time from \`--cert-expiry\`. \`skep context ls\` lists the clients with access. \`skep context rm\` revokes it and closes open connections, immediately on all managers that can reach the leader. A manager without a leader hears of no revocation, so it refuses all contexts. Those without \`--role\` can read and keep their connections for another minute. Its socket keeps working, also over SSH.
- For programs without support for contexts, extract the certificates: \`tar -xf hive.dockercontext --strip-components 2 tls/docker\`, and set \`DOCKER_HOST=tcp://HOST:2376 DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=.\`.
- Connections without TLS are refused. Clients cannot use certificates of nodes, and nodes cannot use those of clients ([0022](../decisions/0022-docker-clients-elsewhere.md)).`;

function line(route: Pick<Route, 'method' | 'path'>, state: string): string {
  return `| \`${route.method} ${route.path}\` | ${state.replaceAll(/[|*<]/g, '\\$&')} |`;
}

function byPath(left: Pick<Route, 'path'>, right: Pick<Route, 'path'>): number {
  if (left.path === right.path) return 0;
  return left.path < right.path ? -1 : 1;
}

export function endpointsPage(routes: readonly Route[], missing: readonly MissingRoute[]): string {
  const served = routes
    .toSorted(byPath)
    .map((route) =>
      line(route, route.missing === undefined ? 'supported' : `supported, except ${route.missing}`),
    );
  const unserved = missing.toSorted(byPath).map((route) => line(route, route.instead));
  return [
    "# Docker's API",
    '',
    INTRODUCTION,
    '',
    '## Endpoints',
    '',
    'This page is generated by `npm run docs` from the routes of the daemon.',
    '',
    '| endpoint | |',
    '|---|---|',
    ...served,
    '',
    '## Unsupported endpoints',
    '',
    'These endpoints return status 501 with this advice.',
    '',
    '| endpoint | instead |',
    '|---|---|',
    ...unserved,
    '',
  ].join('\n');
}
