import { type Command, Option } from 'commander';
import { describeError } from '../../lib/errors.ts';
import { splitHostPort } from '../../lib/network/host-port.ts';

/** The port in Docker's documentation. */
export const DEFAULT_METRICS_PORT = 9323;
const DEFAULT_ADDRESS = `127.0.0.1:${DEFAULT_METRICS_PORT}`;
const OFF = 'off';

/** The address of the metrics server, and the paths of its credential files. An empty path means not set. */
export interface MetricsOptions {
  /** In the form `host:port`; empty when metrics are off. */
  readonly address: string;
  /** True if the user set the address. With the default address, the daemon starts even if the port is in use. */
  readonly isExplicit: boolean;
  readonly certificate: string;
  readonly key: string;
  readonly tokenFile: string;
}

export function addMetricsOptions(command: Command): Command {
  const address = new Option(
    '--metrics <address>',
    `where Prometheus reads this node's metrics, or "${OFF}"`,
  );
  return command
    .addOption(address.default(DEFAULT_ADDRESS))
    .option('--metrics-cert <file>', 'TLS certificate for the metrics', '')
    .option('--metrics-key <file>', 'key of the certificate in --metrics-cert', '')
    .option('--metrics-token-file <file>', 'file with the token that Prometheus must send', '');
}

/** Reports whether only programs on this machine can use an address. */
function isLoopback(host: string): boolean {
  return host === 'localhost' || /^127\.\d+\.\d+\.\d+$/.test(host);
}

function hostOf(command: Command, address: string): string {
  try {
    return splitHostPort(address, DEFAULT_METRICS_PORT).host;
  } catch (thrown) {
    return command.error(`--metrics: ${describeError(thrown)}`);
  }
}

/** Reads the metrics options. Exits if other machines could read the metrics without TLS and a token. */
export function metricsOptionsOf(command: Command): MetricsOptions {
  const flags = command.opts();
  const { metrics: address, metricsCert: certificate, metricsKey: key, metricsTokenFile: tokenFile } = flags;
  const isExplicit = command.getOptionValueSource('metrics') !== 'default';
  if ((certificate === '') !== (key === ''))
    command.error('--metrics-cert and --metrics-key must be used together');
  if (address === OFF) return { address: '', isExplicit, certificate, key, tokenFile };
  if (!isLoopback(hostOf(command, address)) && (certificate === '' || tokenFile === '')) {
    command.error(
      `--metrics ${address} is open to other machines, and needs --metrics-cert, --metrics-key and --metrics-token-file`,
    );
  }
  return { address, isExplicit, certificate, key, tokenFile };
}
