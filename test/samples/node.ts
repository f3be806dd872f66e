import type { NodeDescription } from '../../lib/domain/objects.ts';

/** Returns a node description with the given fields replaced. */
export function nodeDescription(hostname: string, changes: Partial<NodeDescription> = {}): NodeDescription {
  return {
    hostname,
    os: 'linux',
    architecture: 'x86_64',
    nanoCpus: 4e9,
    memoryBytes: 8e9,
    engineVersion: '0.1.0',
    engineLabels: {},
    images: [],
    dataPathAddress: '192.0.2.1',
    ...changes,
  };
}
