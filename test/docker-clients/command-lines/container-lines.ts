import type { Line } from './line.ts';

const IMAGE = 'hello-web:1';
const EXPORT = 'docker container export web | tar -x -O tmp/wax';

export const CONTAINER_LINES: readonly Line[] = [
  ['h1', `docker container run --rm ${IMAGE} sh -c 'echo out; exit 5'`, /^out$/, { code: 5 }],
  ['h1', `echo honey | docker run --rm -i ${IMAGE} cat`, /^honey$/],
  ['h1', `docker run --rm ${IMAGE} nosuch`, /executable file not found/, { code: 127 }],
  [
    'h1',
    `docker container run -d --name web -p 8081:80 -v data:/data -l a=b ${IMAGE} sh -c 'echo started; sleep 1000'`,
    /^[0-9a-f]{64}$/,
  ],
  [
    'h1',
    "docker container ls --filter name=^/web$ --format '{{.Names}} {{.Ports}} {{.Mounts}} {{.Labels}}'",
    /^web 0\.0\.0\.0:8081->80\/tcp, \[?::\]?:8081->80\/tcp data .*a=b/,
  ],
  ['h1', 'docker container port web', /^80\/tcp -> 0\.0\.0\.0:8081$/m],
  ['h1', 'docker container logs web', /^started$/],
  ['h1', "docker container exec web sh -c 'echo $0; exit 3' x", /^x$/, { code: 3 }],
  ['h1', 'docker container exec -w /tmp -e A=b web sh -c \'echo "$PWD $A"\'', /^\/tmp b$/],
  ['h1', 'docker container cp motto web:/tmp/wax && docker exec web cat /tmp/wax', /wax$/],
  ['h1', 'docker cp web:/tmp/wax - | tar -xO', /^wax$/],
  ['h1', 'docker container diff web', /A \/tmp\/wax/],
  ['h1', EXPORT, /^wax$/],
  ['h1', 'docker container top web', /sleep 1000/],
  ['h1', "docker container stats --no-stream --format '{{.Name}} {{.PIDs}}' web", /^web \d+$/],
  // The error must not be about the image, which docker would then pull.
  [
    'h1',
    `docker run --network nosuch ${IMAGE}`,
    /^docker: Error response from daemon: [^\n]*nosuch/,
    { code: 125 },
  ],
  ['h1', 'docker inspect nosuch', /No such object: nosuch$/, { code: 1 }],
  ['h1', 'docker container pause web', /^web$/],
  ['h1', "docker container inspect -f '{{.State.Status}}' web", /^paused$/],
  ['h1', 'docker container unpause web', /^web$/],
  ['h1', 'docker container update --memory 64m web', /web$/],
  ['h1', "docker inspect -f '{{.HostConfig.Memory}}' web", /^67108864$/],
  ['h1', 'docker container rename web bee && docker container restart -t 0 bee', /^bee$/],
  ['h1', 'docker container commit bee made:1 && docker run --rm made:1 cat /tmp/wax', /wax$/],
  ['h1', 'docker container stop -t 0 bee && docker container wait bee', /^bee\n\d+$/],
  ['h1', 'docker container start bee && docker container kill bee', /^bee\nbee$/],
  ['h1', 'docker container rm -v bee && docker image rm made:1', /^bee\nUntagged: made:1/],
  ['h1', `docker container create --name talk ${IMAGE} sh -c 'sleep 2; echo honey'`, /^[0-9a-f]{64}$/],
  ['h1', 'docker container start talk && docker container attach talk', /^talk\nhoney$/],
  ['h1', `docker container create -i --name pipe ${IMAGE} sh -c 'cat; echo wax'`, /^[0-9a-f]{64}$/],
  ['h1', 'docker container start pipe && echo honey | docker container attach pipe', /^pipe\nhoney\nwax$/],
  ['h1', 'docker container prune -f', /^Deleted Containers:\n([0-9a-f]{64}\n){2}\nTotal reclaimed space: /],
  ['h1', 'docker volume rm data', /^data$/],
  ['h1', 'docker ps -aq', /^$/],
];

export const VOLUME_LINES: readonly Line[] = [
  ['h1', 'docker volume create --label a=b comb', /^comb$/],
  ['h1', "docker volume ls --filter label=a=b --format '{{.Name}} {{.Driver}}'", /^comb local$/],
  ['h1', "docker volume inspect -f '{{.Labels}} {{.Scope}}' comb", /^map\[a:b\] local$/],
  [
    'h1',
    'docker volume update --availability drain comb',
    /can only update cluster volumes/,
    { code: 1, instead: true, unsupportedBy: 'docker 20.10' },
  ],
  [
    'h1',
    'docker volume create --type mount --sharing all wide',
    /volumes are directories of their node/,
    { code: 1, unsupportedBy: 'docker 20.10' },
  ],
  ['h1', 'docker volume rm comb', /^comb$/],
  ['h1', 'docker volume create && docker volume prune -f', /^(\w{64})\nDeleted Volumes:\n\1\n/],
];
