/** A shell line and its output. `$C` is the Compose command, and `get` fetches a URL. */
export type Check = readonly [line: string, output: RegExp];

/**
 * A Compose project in two versions. The variable `V` and the file `version` contain 1 at first, and 2 after the change.
 */
export interface Project {
  readonly name: string;
  readonly compose: string;
  readonly files?: Readonly<Record<string, string>>;
  /** Stores data after the first `up`. */
  readonly write?: string;
  /** Must hold after each `up`. */
  readonly checks: (version: number) => readonly Check[];
  /** The containers that the change replaces, such as `web-1`. All others must keep running. */
  readonly replaced: readonly string[];
  /** The number of anonymous volumes that pass to new containers. As in Docker, `down -v` leaves those. */
  readonly inherited?: number;
}

const exactly = (text: string | number) => new RegExp(`^${text}$`);
const BUSYBOX = 'image: "hello-web:1", init: true';
const IDLE = `${BUSYBOX}, command: sleep 600`;
const CHANGES = 'environment: ["V=$V"]';
const PSQL = '/usr/lib/postgresql/15/bin/psql -U postgres -tA';
const HTTPD = 'CMD ["httpd", "-f", "-p", "8080", "-h", "/www"]';
/** A web server with the version at `/version`. */
const APP = `FROM hello-web:1\nCOPY version /www/\n${HTTPD}\n`;
const DNSMASQ = 'dnsmasq -k --user=root --no-resolv --no-hosts --pid-file= --address=/ads.example/192.0.2.$V';

const WITH_DATA: readonly Project[] = [
  {
    name: 'database',
    compose: `
services:
  web:
    build: .
    init: true
    ports: ["8001:8080"]
    depends_on: {db: {condition: service_healthy}}
  db:
    image: postgresql:15
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/password, V: $V}
    secrets: [password]
    volumes: ["data:/var/lib/postgresql/data"]
  client: {image: "postgresql:15", init: true, command: sleep 600, environment: [PGPASSWORD=swordfish]}
volumes: {data: }
secrets: {password: {file: ./password}}`,
    files: { Dockerfile: APP, password: 'swordfish\n' },
    write: `$C exec -T db ${PSQL} -c 'create table orders as select 42 as id'`,
    checks: (version) => [
      ['get 127.0.0.1:8001/version', exactly(version)],
      [`$C exec -T client ${PSQL} -h db -c 'select id from orders'`, /^42$/],
    ],
    replaced: ['db-1', 'web-1'],
  },
  {
    name: 'cache',
    compose: `
services:
  redis: {build: ., hostname: store, ${CHANGES}}
  worker: {image: "redis:7", init: true, command: sleep 600, healthcheck: {disable: true}}`,
    files: { Dockerfile: 'FROM redis:7\nVOLUME /data\n' },
    write: 'until $C exec -T worker redis-cli -h redis set visits 7 | grep OK; do sleep 0.1; done',
    checks: () => [['$C exec -T worker redis-cli -h store get visits', /^7$/]],
    replaced: ['redis-1'],
    inherited: 1,
  },
  {
    name: 'development',
    compose: `
services:
  app: {build: ., init: true, ${CHANGES}, volumes: [".:/app", /app/node_modules]}`,
    files: {
      Dockerfile: 'FROM hello-web:1\nRUN mkdir -p /app/node_modules && echo built >/app/node_modules/a\n',
    },
    write: '$C exec -T app sh -c "echo added >/app/node_modules/b"',
    checks: (version) => [
      ['$C exec -T app sh -c "cd /app; cat version node_modules/*"', exactly(`${version}\nbuilt\nadded`)],
    ],
    replaced: ['app-1'],
    inherited: 1,
  },
  {
    name: 'healthy',
    compose: `
services:
  slow:
    {${BUSYBOX}, ${CHANGES}, volumes: ["state:/state"], command: 'sh -c "sleep 1; touch /state/$V; sleep 600"',
     healthcheck: {test: "test -e /state/$V", interval: 200ms, retries: 500}}
  app:
    {${BUSYBOX}, ${CHANGES}, volumes: ["state:/state:ro"], command: 'sh -c "ls /state >/seen; sleep 600"',
     depends_on: {slow: {condition: service_healthy}}}
volumes: {state: }`,
    checks: (version) => [['$C exec -T app cat /seen', version === 1 ? /^1$/ : /^1\n2$/]],
    replaced: ['app-1', 'slow-1'],
  },
  {
    name: 'migration',
    compose: `
services:
  migrate: {${BUSYBOX}, command: "touch /schema/$V", volumes: ["schema:/schema"]}
  app:
    {${IDLE}, restart: unless-stopped, volumes: ["schema:/schema"],
     depends_on: {migrate: {condition: service_completed_successfully}}}
  debug: {${IDLE}, profiles: [debug]}
volumes: {schema: }`,
    checks: (version) => [['$C exec -T app ls /schema', version === 1 ? /^1$/ : /^1\n2$/]],
    replaced: ['migrate-1'],
  },
];

const WITH_NETWORKS: readonly Project[] = [
  {
    name: 'proxy',
    compose: `
services:
  proxy:
    image: nginx:1
    ports: ["8002:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    logging: {options: {max-size: 1m, tag: proxy}}
  app: {build: ., init: true, expose: [8080]}`,
    files: {
      Dockerfile: APP,
      'nginx.conf': `daemon off; user www-data; pid /run/nginx.pid; events {}
http { access_log off; server { listen 80; resolver 127.0.0.11 valid=1s;
  location / { set $app app; proxy_connect_timeout 1s; proxy_pass http://$app:8080; } } }`,
    },
    checks: (version) => [
      ['get 127.0.0.1:8002/version', exactly(version)],
      ['get [::1]:8002/version', exactly(version)],
    ],
    replaced: ['app-1'],
  },
  {
    name: 'names',
    compose: `
services:
  dns: {image: "dnsmasq:2", init: true, command: "${DNSMASQ}", ports: ["53:53/tcp", "53:53/udp"], cap_add: [NET_ADMIN]}
  client: {${IDLE}, dns: [169.254.1.2]}`,
    checks: (version) => [
      ['dig +short +time=1 @127.0.0.1 ads.example', exactly(`192.0.2.${version}`)],
      ['dig +short +time=1 +tcp @::1 ads.example', exactly(`192.0.2.${version}`)],
      ['$C exec -T client nslookup -type=a ads.example', new RegExp(`192.0.2.${version}$`)],
    ],
    replaced: ['dns-1'],
  },
  {
    name: 'scaled',
    compose: `
services:
  web: {build: ., init: true, ports: ["8010-8019:8080"], deploy: {replicas: 3}}
  client: {${IDLE}}`,
    files: { Dockerfile: APP },
    checks: (version) => [
      ['$C exec -T client nslookup -type=a web | grep -c "^Name:"', /^3$/],
      [
        'for n in 1 2 3; do get $(docker port scaled-web-$n 8080 | head -n 1)/version; done',
        exactly(`${version}\n${version}\n${version}`),
      ],
    ],
    replaced: ['web-1', 'web-2', 'web-3'],
  },
  {
    name: 'tiers',
    compose: `
services:
  edge: {${IDLE}, networks: [front]}
  api: {${IDLE}, ${CHANGES}, networks: {back: , front: {gw_priority: 1}}}
  store: {${BUSYBOX}, networks: {back: {ipv4_address: 10.77.3.10, aliases: [db.internal]}}}
networks:
  front: {driver_opts: {com.docker.network.driver.mtu: 1400, com.docker.network.bridge.enable_icc: "true"}}
  back: {internal: true, ipam: {config: [{subnet: 10.77.3.0/24}]}}`,
    checks: () => [
      ['$C exec -T api wget -qO- http://db.internal:8080/healthz', /^ok$/],
      ['$C exec -T edge wget -qO- http://10.77.3.10:8080/healthz || true', /No route to host/],
      ['$C exec -T edge cat /sys/class/net/eth0/mtu', /^1400$/],
    ],
    replaced: ['api-1'],
  },
  {
    name: 'sidecar',
    compose: `
services:
  app: {build: ., init: true, ports: ["[::]:8003:8080"]}
  agent: {${IDLE}, network_mode: "service:app"}`,
    files: { Dockerfile: APP },
    checks: (version) => [
      ['$C exec -T agent wget -qO- http://127.0.0.1:8080/version', exactly(version)],
      ['$C exec -T agent nslookup -type=a app 127.0.0.11', /^Name:/m],
      ['get [::1]:8003/version', exactly(version)],
    ],
    replaced: ['agent-1', 'app-1'],
  },
  {
    name: 'monitor',
    compose: `
services:
  exporter:
    {${BUSYBOX}, network_mode: host, read_only: true, tmpfs: [/tmp], mem_limit: 64m, cap_drop: [ALL],
     command: httpd -f -p 8004 -h /www}
  scraper:
    {${IDLE}, env_file: [settings.env], extra_hosts: ["host.docker.internal:host-gateway"], ${CHANGES},
     configs: [{source: targets, target: /targets}]}
configs: {targets: {content: "version $V"}}`,
    files: { 'settings.env': 'TARGET=http://host.docker.internal:8004/healthz\n' },
    checks: (version) => [
      [`$C exec -T scraper sh -c 'wget -qO- $TARGET; cat /targets'`, exactly(`ok\nversion ${version}`)],
    ],
    replaced: ['scraper-1'],
  },
];

const WITH_BUILDS: readonly Project[] = [
  {
    name: 'twins',
    compose: `
services:
  web: {build: ., init: true}
  worker: {build: ., init: true, command: sleep 600}`,
    files: { Dockerfile: APP },
    checks: (version) => [
      [
        '$C exec -T worker sh -c "cat /www/version; wget -qO- http://web:8080/version"',
        exactly(`${version}\n${version}`),
      ],
    ],
    replaced: ['web-1', 'worker-1'],
  },
  {
    name: 'secret',
    compose: `
services:
  app: {build: {context: ., secrets: [token]}, init: true}
secrets: {token: {file: ./token}}`,
    files: {
      Dockerfile:
        'FROM hello-web:1\nCOPY version /\nRUN --mount=type=secret,id=token wc -c </run/secrets/token >/length\n',
      token: 'swordfish',
    },
    checks: (version) => [
      [
        '$C exec -T app sh -c "test ! -e /run/secrets/token && cat /length /version"',
        exactly(`9\n${version}`),
      ],
    ],
    replaced: ['app-1'],
  },
  {
    name: 'inline',
    compose: `
services:
  app:
    init: true
    build:
      dockerfile_inline: |
        FROM hello-web:1
        RUN echo $V >/built`,
    checks: (version) => [['$C exec -T app cat /built', exactly(version)]],
    replaced: ['app-1'],
  },
  {
    name: 'stages',
    compose: `
services:
  api:
    init: true
    build: {dockerfile: Multi.Dockerfile, target: api, args: {RELEASE: $V}, additional_contexts: {docs: ./docs}}
  tools: {init: true, build: {dockerfile: Multi.Dockerfile, target: tools}}`,
    files: {
      'docs/index': 'manual\n',
      'compose.override.yaml': 'services: {api: {working_dir: /srv}}',
      'Multi.Dockerfile': `FROM hello-web:1 AS tools
RUN echo tools >/kind
FROM tools AS compile
ARG RELEASE
RUN echo $RELEASE >/release
FROM hello-web:1 AS api
COPY --from=compile /release /srv/
COPY --from=docs index /srv/
`,
    },
    checks: (version) => [
      ['$C exec -T api cat release index', exactly(`${version}\nmanual`)],
      ['$C exec -T tools cat /kind', /^tools$/],
    ],
    replaced: ['api-1'],
  },
];

export const PROJECTS: readonly Project[] = [...WITH_DATA, ...WITH_NETWORKS, ...WITH_BUILDS];
