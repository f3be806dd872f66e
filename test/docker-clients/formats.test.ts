import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import { projectRoot } from '../../platform/project.ts';
import { awaitUp, bringUp, type TestCluster } from '../cluster/test-cluster.ts';
import { runLine, whyNoDocker } from './docker-cli.ts';

const HOST = 'h1';
const STACK = `
services:
  web: { image: 'hello-web:1', command: sleep 1000, stop_grace_period: 0s }
`;

/** The objects for the templates. */
const OBJECTS = [
  'docker node update --label-add zone=hill h1',
  'docker network create -d overlay --attachable --label a=b --subnet 10.77.0.0/24 comb',
  'docker volume create --label a=b --label c=d wax',
  'docker config create -l a=b motto stack.yml',
  'docker run -d --name api -l a=b -l com.example.team=x -v wax:/wax -p 8081:80 -e A=1 hello-web:1 sleep 1000',
  'docker service create -d --name web -l a=b --replicas 1 -p 8090:80 --network comb --env A=1 --env B=2 ' +
    '--mount source=wax,target=/wax --limit-memory 64m --stop-grace-period 1s hello-web:1 sleep 1000',
  'docker stack deploy -c stack.yml hive',
];

/** Templates for both command lines, by command. */
const TEMPLATES: Readonly<Record<string, readonly string[]>> = {
  'service ls': [
    '{{.ID}} {{.Name}} {{.Mode}} {{.Replicas}} {{.Image}} {{.Ports}}',
    '{{json .Name}} {{upper .Name | printf "%-10s"}}|{{truncate .ID 5}}',
    '{{if eq .Name "web"}}{{.Name}}{{else}}-{{end}}',
    '{{with split .Replicas "/"}}{{index . 0}} of {{index . 1}}{{end}}',
    'table {{.Name}}\\t{{.Replicas}}',
    'table {{upper .Name}} {{pad .Mode 2 0}}',
    'raw',
  ],
  'node ls': [
    '{{.ID}} {{.Hostname}} {{.Self}} {{.Status}} {{.Availability}} {{.ManagerStatus}} {{.TLSStatus}} {{.EngineVersion}}',
    '{{if .Self}}{{.Hostname}}{{end}}',
    'json',
    'raw',
  ],
  // Managers know the networks of tasks.
  'ps --filter name=api': [
    '{{.ID}} {{.Names}} {{.Image}} {{.Command}} {{.State}} {{.Networks}}',
    '{{.Label "a"}}|{{.Label "none"}}|{{.LocalVolumes}}',
    'table {{.Names}}\\t{{.Label "com.example.team"}}',
  ],
  images: [
    '{{.Repository}}:{{.Tag}} {{.ID}} {{.Size}} {{.CreatedSince}}',
    '{{range $i, $part := split .Repository "-"}}{{if $i}}_{{end}}{{$part}}{{end}}',
    'table {{.Repository}}\\t{{.Tag}}',
  ],
  'volume ls': [
    '{{.Name}} {{.Driver}} {{.Scope}} {{.Mountpoint}} {{.Labels}} {{.Label "a"}} {{.Size}} {{.Links}}',
    'json',
    'raw',
  ],
  'network ls': [
    '{{.ID}} {{.Name}} {{.Driver}} {{.Scope}} {{.IPv4}} {{.IPv6}} {{.Internal}} {{.Labels}} {{.Label "a"}}',
    'table {{.Name}}\\t{{.Scope}}',
    'raw',
  ],
  'stack ls': ['{{.Name}} {{.Services}}', 'table {{.Services}}\\t{{.Name}}', '{{json .Name}}'],
  'service ps web': ['{{.ID}} {{.Name}} {{.Image}} {{.Node}} {{.DesiredState}} {{.Error}}{{.Ports}}'],
  'stack ps hive': ['{{.Name}} {{.Node}}', 'table {{.Name}}\\t{{.Node}}'],
  'stack services hive': ['{{.Name}} {{.Replicas}}'],
  'config ls': ['{{.ID}} {{.Name}} {{.Labels}} {{.Label "a"}}'],
  'service inspect web': [
    '{{.ID}} {{.Spec.Name}} {{.Spec.Labels}} {{.Version.Index}} {{.CreatedAt}}',
    '{{.Spec.Mode.Replicated.Replicas}} {{if .Spec.Mode.Global}}global{{else}}replicated{{end}}',
    '{{.Spec.TaskTemplate.ContainerSpec.Env}} {{join .Spec.TaskTemplate.ContainerSpec.Args ","}}',
    '{{range .Spec.TaskTemplate.ContainerSpec.Env}}{{println .}}{{end}}',
    '{{range .Endpoint.Ports}}{{.PublishedPort}}->{{.TargetPort}}/{{.Protocol}} {{end}}',
    '{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}{{len .Endpoint.VirtualIPs}}',
    '{{json .Spec.Labels}} {{json .Spec.Mode}} {{json .Endpoint.Ports}}',
    '{{.Spec.TaskTemplate.ContainerSpec.StopGracePeriod}} {{.Spec.UpdateConfig.Monitor}} {{.Spec.TaskTemplate.RestartPolicy.Delay}}',
    '{{.Spec.TaskTemplate.Resources.Limits.MemoryBytes}} {{.Spec.TaskTemplate.ContainerSpec.User}}|{{.Spec.TaskTemplate.ContainerSpec.Hosts}}',
    '{{.UpdateStatus}} {{.PreviousSpec}} {{if .UpdateStatus}}{{.UpdateStatus.State}}{{else}}never{{end}}',
    '{{index .Spec.Labels "a"}}|{{index .Spec.Labels "none"}}|{{.Spec.Labels.none}}',
    '{{with index .Spec.TaskTemplate.ContainerSpec.Mounts 0}}{{.Type}} {{.Source}} {{.ReadOnly}}{{end}}',
    '{{printf "%.3s %05d %q" .Spec.Name .Version.Index .Spec.Name}}',
  ],
  'node inspect self': [
    '{{.ID}} {{.Description.Hostname}} {{.Spec.Role}} {{.Spec.Labels}} {{.Status.State}} {{.Status.Addr}}',
    '{{.ManagerStatus.Leader}} {{.ManagerStatus.Reachability}} {{.ManagerStatus.Addr}}',
    '{{.Description.Platform.OS}}/{{.Description.Platform.Architecture}} {{.Description.Resources.NanoCPUs}}',
    '{{range .Description.Engine.Plugins}}{{if eq .Type "Volume"}}{{.Name}}{{end}}{{end}}',
    '{{json .Spec}} {{json .Description.Platform}}',
    '{{.Description.TLSInfo.TrustRoot}}',
  ],
  'inspect api': [
    '{{.Id}} {{.Name}} {{.State.Status}} {{.State.Running}} {{.State.ExitCode}} {{.RestartCount}} {{.Created}}',
    '{{.Config.Image}} {{.Config.Env}} {{.Config.Cmd}} {{.Config.Entrypoint}} {{json .Config.Entrypoint}}',
    '{{range $port, $at := .NetworkSettings.Ports}}{{$port}}={{(index $at 0).HostPort}} {{end}}',
    '{{(index (index .NetworkSettings.Ports "80/tcp") 0).HostPort}}',
    '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}} {{.NetworkSettings.IPAddress}}',
    '{{range .Mounts}}{{.Name}} {{.Destination}} {{.RW}}{{end}}',
    '{{index .Config.Labels "com.example.team"}} {{.Config.Labels.a}} {{.HostConfig.Memory}}',
    '{{if .State.Health}}{{.State.Health.Status}}{{else}}none{{end}} {{.HostConfig.RestartPolicy.Name}}',
    '{{.HostConfig.CapAdd}} {{len .HostConfig.CapAdd}} {{json .HostConfig.PortBindings}}',
  ],
  'network inspect comb': [
    '{{.ID}} {{.Name}} {{.Driver}} {{.Scope}} {{.Attachable}} {{.Labels}} {{.Created}}',
    '{{(index .IPAM.Config 0).Subnet}} {{range .IPAM.Config}}{{.Gateway}}{{end}}',
  ],
  'volume inspect wax': ['{{.Name}} {{.Driver}} {{.Mountpoint}} {{.Labels}} {{json .Labels}} {{.CreatedAt}}'],
  'image inspect hello-web:1': [
    '{{.ID}} {{.RepoTags}} {{.Architecture}} {{.Os}} {{.Config.Cmd}} {{.Config.Env}} {{.Config.Labels}}',
    '{{len .RootFS.Layers}} {{index .RepoTags 0}} {{.Size}} {{.Created}} {{json .Config.Cmd}}',
  ],
  'config inspect motto': ['{{.ID}} {{.Spec.Name}} {{.Spec.Labels}} {{printf "%s" .Spec.Data}}'],
  info: [
    '{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}} {{.Swarm.NodeID}} {{.Name}} {{.ServerVersion}} {{.NCPU}}',
  ],
  version: ['{{.Server.Version}} {{.Server.Os}}/{{.Server.Arch}}'],
};

/** Docker lists labels in random order. */
const LABELS = /[^\s",=]+=[^\s",]*(?:,[^\s",=]+=[^\s",]*)+/g;
/** The two commands run at different times. */
const AGES = /Less than a second|About a minute|\d+ (?:seconds?|minutes?)/g;

function comparable(line: string): string {
  const sorted = line.replace(LABELS, (list) => list.split(',').sort().join());
  return sorted.replace(AGES, 'a while').trimEnd();
}

describe('templates in docker and skep', { skip: whyNoDocker() }, () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await bringUp('formats', { managers: 1, workers: 0 });
    await writeFile(join(cluster.folder, 'stack.yml'), STACK);
    const { code, output } = await runLine(cluster, HOST, OBJECTS.join(' && '));
    assert.equal(code, 0, output);
    await awaitUp(cluster, 'web', 1);
    await awaitUp(cluster, 'hive_web', 1);
  });
  after(() => cluster?.close());

  it('work as shown in the manual', async () => {
    const page = await readFile(join(projectRoot(), 'docs/reference/formats.md'), 'utf8');
    const examples = page.split('\n').filter((line) => line.startsWith('    skep '));
    assert.ok(examples.length >= 5);
    for (const example of examples) {
      const { code, output } = await runLine(cluster, HOST, example.trim());
      assert.equal(code, 0, `${example}: ${output}`);
      assert.doesNotMatch(output, /<no value>/, example);
    }
  });

  for (const [command, templates] of Object.entries(TEMPLATES)) {
    it(`have the same output for ${command}`, async () => {
      const quoted = templates.map((template) => `'${template.replaceAll("'", "'\\''")}'`);
      const loop = (program: string) =>
        `for format in ${quoted.join(' ')}; do ${program} ${command} --format "$format"; echo "= $?"; done`;
      const [docker, skep] = [
        await runLine(cluster, HOST, loop('docker')),
        await runLine(cluster, HOST, loop('skep')),
      ];
      const lines = ({ output }: { readonly output: string }) => output.split('\n').map(comparable);
      assert.deepEqual(lines(skep), lines(docker));
    });
  }
});
