import type { Line } from './line.ts';

const BUILD = "printf 'FROM hello-web:1' | DOCKER_BUILDKIT=0 docker image build -";
const PRUNE = 'docker system prune -f';

/** `$REGISTRY` is a registry next to the cluster. */
export const IMAGE_LINES: readonly Line[] = [
  ['h1', "docker image ls --format '{{.Repository}}:{{.Tag}}' hello-web", /^hello-web:1$/],
  ['h1', "docker image inspect -f '{{.Os}} {{.Config.Cmd}}' hello-web:1", /^linux \[\/bin\/hello-web\]$/],
  ['h1', "docker image history --format '{{.Size}} {{.Comment}}' hello-web:1", /^\d.*MB/],
  ['h1', 'docker image tag hello-web:1 $REGISTRY/wax:1', /^$/],
  ['h1', 'docker image push $REGISTRY/wax:1', /^1: digest: sha256:\w{64} size: \d+$/m],
  ['h1', 'docker image rm $REGISTRY/wax:1', /^Untagged: .*\/wax:1$/m],
  ['h1', 'docker image pull $REGISTRY/wax:1', /^Status: Downloaded newer image for .*\/wax:1$/m],
  ['h1', 'docker image save -o wax.tar $REGISTRY/wax:1 && docker image rm $REGISTRY/wax:1', /^Untagged: /],
  ['h1', 'docker image load -i wax.tar && rm wax.tar', /^Loaded image: \S*\/wax:1$/],
  ['h1', 'docker image rm $REGISTRY/wax:1', /^Untagged: /],
  ['h1', 'tar -c motto | docker image import -', /^sha256:\w{64}$/],
  ['h1', 'docker image prune -f', /^deleted: sha256:\w{64}$[\s\S]*Total reclaimed space: /m],
  ['h1', BUILD, /^Successfully built \w{12}$/m],
];

export const SYSTEM_LINES: readonly Line[] = [
  ['h1', 'docker version', /Server: Skep/],
  ['h1', 'docker system info', /Swarm: active[\s\S]*Is Manager: true[\s\S]*Managers: 1\s+Nodes: 2/],
  ['h1', 'docker system df', /Local Volumes/],
  ['h1', 'docker run --rm --name wasp hello-web:1 true', /^$/],
  [
    'h1',
    // Docker's client only sends whole seconds.
    "sleep 1; docker system events --since 1h --until 0s --filter container=wasp --format '{{.Action}}'",
    /create\n(.*\n)*start\n(.*\n)*die\n(.*\n)*destroy$/,
  ],
  ['h1', PRUNE, /Total reclaimed space: /],
];
