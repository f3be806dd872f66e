import type { FamilyDefinition, Reporter } from './family.ts';
import { sampleNameOf } from './text-format.ts';

const INTRODUCTION = `Every node provides metrics for [Prometheus](https://prometheus.io), in OpenMetrics and in the older text format:

    curl http://127.0.0.1:9323/metrics

Only programs on the node can use this port. \`skepd --metrics 127.0.0.1:PORT\` selects another one, and \`--metrics off\` disables it. The node only collects data when it receives a request.

[cluster-examples/monitoring](../../cluster-examples/monitoring/README.md) is a stack with Prometheus, which finds all nodes, with alerts and dashboards. Without it, \`skep top\` on a manager shows the resource usage of tasks in the terminal, and \`skep top services\` and \`skep top nodes\` show the sums. \`skep top NAME\` shows a container or service with its processes.

## Access from other machines

On a port that other machines can reach, \`skepd\` requires TLS and a token. All nodes can use the same files:

    openssl rand -hex 32 >metrics.token
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 \\
      -subj /CN=skep-metrics -addext subjectAltName=DNS:skep-metrics -keyout metrics.key -out metrics.crt

Put the files into \`/etc/skep/\`, add this line to \`/etc/skep/skepd.conf\`, and run \`systemctl restart skepd\`, which is also necessary after a change of the certificate:

    SKEPD_OPTIONS="--metrics 0.0.0.0:9323 --metrics-cert /etc/skep/metrics.crt --metrics-key /etc/skep/metrics.key --metrics-token-file /etc/skep/metrics.token"

Prometheus needs \`scheme: https\`, \`authorization: { credentials_file: metrics.token }\` and \`tls_config: { ca_file: metrics.crt, server_name: skep-metrics }\`.

## Sources

Nodes and managers report their own metrics. Only the leader reports metrics of the whole swarm, so a sum over all nodes counts nothing twice. Without a leader, these metrics are missing; \`skep_manager_has_leader\` shows this. Counters of a daemon start again at 0 when it restarts, and those of the whole swarm when the leader changes. Metrics of a service have the label \`service\` with its name.

## Families

\`npm run docs\` generates this page from the definitions of the metrics.`;

const ALERTS = `## Alerts

The monitoring stack has these alerts (\`alerts.yml\`):

| alert | meaning |
|---|---|
| \`SkepHasNoLeader\` | There is no leader: tasks continue to run, but nothing is changed or replaced |
| \`SkepQuorumAtRisk\` | If one more manager fails, the swarm has no leader |
| \`SkepLogIsSlow\` | The disk of a manager delays every change |
| \`SkepNodeIsLost\` | The managers cannot reach a node |
| \`SkepNodeTellsNothing\` | Prometheus cannot reach a node |
| \`SkepDiskIsFilling\` | The disk of a node is almost full, or will be within a day |
| \`SkepCertificateEnds\` | A node did not renew its certificate |
| \`SkepConnectionsAreFull\` | A node will soon drop new connections |
| \`SkepServiceBelowWanted\` | A service has had too few tasks for longer than an update takes |
| \`SkepServiceCrashLoops\` | Tasks of a service repeatedly end soon after their start |
| \`SkepUpdateIsPaused\` | An update failed, and waits for a decision |
| \`SkepSiteCertificateEnds\` | The certificate of a [web site](../run/certificates.md) expires soon |
| \`SkepCertificateIsNotIssued\` | Several orders of a certificate failed |`;

const SECTIONS: readonly (readonly [Reporter, string])[] = [
  ['node', 'Each node'],
  ['manager', 'Each manager'],
  ['leader', 'The leader, for the whole swarm'],
];

function row(definition: FamilyDefinition): string {
  const { type, labels, help } = definition;
  const names = labels.map((label) => `\`${label}\``).join(', ');
  return `| \`${sampleNameOf(definition)}\` | ${type} | ${names} | ${help.replaceAll('|', '\\|')} |`;
}

function section(definitions: readonly FamilyDefinition[], [reporter, title]: (typeof SECTIONS)[number]) {
  const rows = definitions.filter(({ reportedBy }) => reportedBy === reporter).map(row);
  return [`### ${title}`, '', '| name | type | labels | meaning |', '|---|---|---|---|', ...rows, ''];
}

export function metricsPage(definitions: readonly FamilyDefinition[]): string {
  const sections = SECTIONS.flatMap((one) => section(definitions, one));
  return `${['# Metrics', '', INTRODUCTION, '', ...sections, ALERTS].join('\n').trimEnd()}\n`;
}
