import type { Node, NodeDescription } from '../../lib/domain/objects.ts';
import { genericJson } from '../service-spec.ts';
import { type Json, metaJson } from './object-json.ts';

/** Architecture names of uname(1), which Docker uses for nodes. */
const MACHINES: Readonly<Record<string, string>> = {
  amd64: 'x86_64',
  arm64: 'aarch64',
  arm: 'armv7l',
  '386': 'i686',
};

export function machineOf(architecture: string): string {
  return MACHINES[architecture] ?? architecture;
}

/** Skep's built-in drivers, listed as plugins because tools look for them there. */
const PLUGINS = [
  ...['json-file', 'none', 'syslog', 'tcp'].map((name) => ({ Type: 'Log', Name: name })),
  ...['bridge', 'host', 'macvlan', 'null', 'overlay'].map((name) => ({ Type: 'Network', Name: name })),
  { Type: 'Volume', Name: 'local' },
];

function descriptionJson(description: NodeDescription, rootCertificate: string): Json {
  const { hostname, os, architecture, nanoCpus, memoryBytes, generic, engineVersion } = description;
  const labels = description.engineLabels;
  return {
    Hostname: hostname,
    Platform: { Architecture: machineOf(architecture), OS: os },
    Resources: {
      NanoCPUs: nanoCpus,
      MemoryBytes: memoryBytes,
      ...(generic === undefined ? {} : { GenericResources: genericJson(generic) }),
    },
    Engine: {
      EngineVersion: engineVersion,
      ...(Object.keys(labels).length === 0 ? {} : { Labels: labels }),
      Plugins: PLUGINS,
    },
    TLSInfo: { TrustRoot: rootCertificate },
  };
}

/** `rootCertificate` is the cluster's root certificate, in PEM format. */
export function nodeJson(node: Node, rootCertificate: string): Json {
  const { spec, description, status, manager } = node;
  return {
    ...metaJson(node),
    Spec: {
      ...(spec.name === undefined ? {} : { Name: spec.name }),
      Labels: spec.labels,
      Role: spec.role,
      Availability: spec.availability,
    },
    Description: description === undefined ? {} : descriptionJson(description, rootCertificate),
    Status: {
      State: status.state,
      ...(status.message === '' ? {} : { Message: status.message }),
      Addr: status.address,
    },
    ...(manager === undefined
      ? {}
      : {
          ManagerStatus: {
            ...(manager.leader ? { Leader: true } : {}),
            Reachability: manager.reachability,
            Addr: manager.address,
          },
        }),
  };
}
