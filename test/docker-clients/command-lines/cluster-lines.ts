import type { Line, Restart } from './line.ts';

export const NODE_LINES: readonly Line[] = [
  ['h1', 'docker node ls', /\* +h1 +Ready +Active +Leader[\s\S]* h2 +Ready +Active/],
  ['h2', 'docker node ls', /This node is not a swarm manager/, { code: 1 }],
  ['h1', 'docker node update --label-add zone=hill --availability drain h2', /^h2$/],
  ['h1', "docker node inspect -f '{{.Spec.Labels.zone}} {{.Spec.Availability}}' h2", /^hill drain$/],
  ['h1', 'docker node update --label-rm zone --availability active h2', /^h2$/],
  ['h1', 'docker node inspect --pretty h2', /Availability: +\tActive/],
  ['h1', 'docker node promote h2', /^Node h2 promoted to a manager in the swarm\.$/],
  [
    'h1',
    "until docker node ls --format '{{.Hostname}} {{.ManagerStatus}}' | grep Reachable; do sleep 0.2; done",
    /^h2 Reachable$/,
  ],
  ['h2', "until docker node ls --format '{{.Hostname}}'; do sleep 0.2; done", /^h1\nh2$/m],
  ['h1', 'docker node demote h2', /^Manager h2 demoted in the swarm\.$/],
  [
    'h2',
    "until docker node ls -q 2>&1 | grep 'not a swarm manager'; do sleep 0.2; done",
    /This node is not a swarm manager/,
  ],
];

export const NETWORK_LINES: readonly Line[] = [
  ['h1', 'docker network create -d overlay --attachable --subnet 10.77.0.0/24 comb', /^\w{25}$/],
  ['h1', "docker network ls --filter driver=overlay --format '{{.Name}} {{.Scope}}'", /^comb swarm$/m],
  ['h1', "docker network inspect -f '{{(index .IPAM.Config 0).Subnet}}' comb", /^10\.77\.0\.0\/24$/],
  ['h1', 'docker run -d --name bee hello-web:1 sleep 1000', /^\w{64}$/],
  ['h1', 'docker network connect --ip 10.77.0.99 comb bee', /^$/],
  [
    'h1',
    "docker network inspect -f '{{range .Containers}}{{.IPv4Address}}{{end}}' comb",
    /10\.77\.0\.99\/24/,
  ],
  ['h1', 'docker network disconnect comb bee', /^$/],
  ['h1', 'docker rm -f bee', /^bee$/],
  ['h1', 'docker network create hive', /^\w{64}$/],
  ['h1', 'docker run --rm --network hive --network-alias wax hello-web:1 nslookup wax', /Address/],
  ['h1', 'docker network rm hive', /^hive$/],
];

export const SWARM_LINES: readonly (Line | Restart)[] = [
  ['h1', 'docker swarm ca --rotate', /-----END CERTIFICATE-----$/],
  ['h1', 'docker swarm update --task-history-limit 3', /^Swarm updated\.$/],
  ['h1', 'docker swarm join-token -q worker | tee token', /^SWMTKN-1-/],
  ['h1', 'docker node rm h2', /is still up/, { code: 1 }],
  ['h2', 'docker swarm leave', /^Node left the swarm\.$/],
  ['h1', 'until docker node rm h2; do sleep 0.2; done', /^h2$/m],
  ['h2', 'docker swarm init --autolock', /^Swarm initialized[\s\S]*SWMKEY-1-/],
  ['h2', 'docker swarm leave', /--force/, { code: 1 }],
  ['h2', 'docker swarm unlock-key -q | tee key', /^SWMKEY-1-/],
  { restart: 'h2' },
  ['h2', 'docker node ls', /locked/, { code: 1 }],
  ['h2', 'docker swarm unlock <key', /^(Please enter unlock key: )?$/],
  ['h2', 'until docker node ls -q; do sleep 0.2; done', /^\w{25}( \*)?$/m],
  ['h2', 'docker swarm leave --force', /^Node left the swarm\.$/],
  ['h2', 'docker swarm join --token $(cat token) $(cat manager)', /joined a swarm as a worker/],
  ['h1', "until docker node ls | grep ' h2 *Ready'; do sleep 0.2; done", / h2 +Ready +Active/],
];
