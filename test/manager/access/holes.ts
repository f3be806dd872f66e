const router = (rule: string, more = '') =>
  `--label traefik.enable=true --label traefik.http.services.shop.loadbalancer.server.port=80 --label traefik.http.routers.shop.rule=${rule}${more}`;
const own = (label: string) => router('Host(`shop.example.com`)', ` --label traefik.http.${label}`);

/** Flags of `service create`, and the reason why a deployer of shop may not use them. */
export const HOLES: readonly (readonly [string, RegExp])[] = [
  ['--mount type=bind,src=/,dst=/host', /a path of the host/],
  ['--mount type=bind,src=/run/skep/docker.sock,dst=/s,readonly', /a path of the host/],
  [
    '--mount src=shop_x,dst=/x,volume-opt=type=none,volume-opt=o=bind,volume-opt=device=/',
    /options of a volume/,
  ],
  ['--mount dst=/x,volume-opt=type=none,volume-opt=o=bind,volume-opt=device=/', /options of a volume/],
  ['--privileged', /privileged mode/],
  ['--cap-add ALL', /further capabilities/],
  ['--device /dev/null', /devices/],
  ['--pid host', /a namespace of the host/],
  ['--ipc host', /a namespace of the host/],
  ['--network host', /the network of the host/],
  ['--sysctl net.ipv4.ip_forward=1', /sysctls/],
  ['--security-opt seccomp=unconfined', /seccomp/],
  ['--security-opt apparmor=unconfined', /AppArmor/],
  ['--log-driver syslog --log-opt syslog-address=unix:///run/skep/skep.sock', /log driver/],
  ['--priority 5', /evicts/],
  ['--publish mode=host,target=80,published=8080', /host mode/],
  ['--publish 22:22', /the port 22.*skep share add port 22 --stack shop/],
  ['--publish 7946:80', /the port 7946.*skep share add port 7946 --stack shop/],
  ['--publish 4790:80/udp', /the port 4790/],
  ['--constraint node.role==manager', /on managers only/],
  ['--constraint node.hostname==m1', /on managers only/],
  ['--mount src=blog_data,dst=/x', /the volume blog_data/],
  ['--mount src=data,dst=/x', /such as shop_data/],
  ['--label v=blog_data --mount src={{.Service.Labels.v}},dst=/x', /the volume/],
  ['--secret blog_key', /the secret blog_key/],
  ['--config blog_key', /the config blog_key/],
  ['--network blog_default', /the network blog_default.*skep share add network blog_default --stack shop/],
  ['--network net', /the network net/],
  ['--depends-on blog_web', /another stack/],
  ['--domain blog.example.com/admin', /the domain blog.example.com/],
  ['--domain *.example.com', /wildcard/],
  [router('Host(`blog.example.com`)', ' --label traefik.http.routers.shop.priority=9999'), /the domain blog/],
  [router('PathPrefix(`/`)'), /without a host name/],
  [router('HostRegexp(`.*`)'), /without a host name/],
  [own('routers.shop.service=blog'), /routes of a service of another stack/],
  [own('routers.shop.middlewares=guard'), /middleware guard of another stack/],
  [
    own(
      'routers.shop.middlewares=e --label traefik.http.middlewares.e.errors.service=blog --label traefik.http.middlewares.e.errors.status=404',
    ),
    /error pages/,
  ],
];
