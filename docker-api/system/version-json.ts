import type { Machine } from '../../lib/images/platform.ts';
import type { NodeInfo } from '../../proto/messages.ts';
import { formatApiVersion, MAX_API_VERSION, MIN_API_VERSION } from '../api-version.ts';

export function versionJson(info: Pick<NodeInfo, 'version'>, machine: Machine) {
  const common = {
    ApiVersion: formatApiVersion(MAX_API_VERSION),
    MinAPIVersion: formatApiVersion(MIN_API_VERSION),
    Os: 'linux',
    Arch: machine.architecture,
    KernelVersion: machine.kernelRelease,
    Experimental: false,
    GoVersion: '',
    GitCommit: '',
    BuildTime: '',
  };
  const { Experimental, ...details } = common;
  const engine = {
    Name: 'Engine',
    Version: info.version,
    Details: { ...details, Experimental: String(Experimental) },
  };
  return { Platform: { Name: 'Skep' }, Components: [engine], Version: info.version, ...common };
}
