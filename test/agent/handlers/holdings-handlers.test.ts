import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import {
  type HoldingsSources,
  holdingsHandlers,
  MAX_ENTRIES,
  MAX_NAMES,
} from '../../../agent/handlers/holdings-handlers.ts';
import { routeHoldings } from '../../../daemon/calls/ask-node.ts';
import type { Node } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { LocalContainerMessage, NodeNetworkMessage, VolumeMessage } from '../../../proto/messages.ts';
import { holdingsMethods } from '../../../proto/services.ts';
import { withFolder } from '../../harness/folder.ts';
import { refusal } from '../../harness/refusal.ts';
import { LOCAL_CALL } from '../../samples/call.ts';
import { networkSpec } from '../../samples/network.ts';
import { nodeDescription } from '../../samples/node.ts';

const MIB = 1024 ** 2;
const THIS_NODE = { reference: '' };
const NO_IMAGES = { images: 0, imagesInUse: 0, layersBytes: 0, reclaimableBytes: 0 };

function container(name: string, fields: Partial<LocalContainerMessage> = {}): LocalContainerMessage {
  const spec = { container: { image: 'box', env: ['PASSWORD=open sesame'] } };
  const state = { state: 'running', createdAtMs: 1, exitCode: 0, health: '', error: '', ports: [] };
  return { id: name, name, spec, taskId: '', logPath: '', ...state, ...fields } as LocalContainerMessage;
}

function volume(name: string, mountpoint: string, users: readonly string[] = []): VolumeMessage {
  const about = {
    driver: 'local',
    scope: 'local',
    labels: {},
    options: {},
    anonymous: false,
    createdAtMs: 1,
  };
  return { name, mountpoint, users, ...about };
}

interface Resources {
  readonly containers?: readonly LocalContainerMessage[];
  readonly volumes?: readonly VolumeMessage[];
  readonly networks?: readonly NodeNetworkMessage[];
}

function nodeWith(resources: Resources, fields: Partial<HoldingsSources> = {}) {
  return holdingsHandlers({
    containers: { list: async () => ({ containers: resources.containers ?? [] }) },
    volumes: {
      listVolumes: async () => ({ volumes: resources.volumes ?? [] }),
      createVolume: async ({ name }) => volume(name, '/'),
      removeVolume: async () => ({}),
    },
    history: () => undefined,
    readLog: () => assert.fail('no test reads the log'),
    checkPaths: () => assert.fail('no test checks paths'),
    networks: { list: async () => ({ networks: resources.networks ?? [] }) },
    images: { diskUsage: async () => ({ ...NO_IMAGES, buildCacheBytes: 0, buildCacheEntries: 0 }) },
    ...{ dataRoot: '/', layerFolders: [], nowMs: () => 0 },
    ...fields,
  });
}

/** Writes a file of 1 MiB. */
function fill(path: string): string {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, Buffer.alloc(MIB, 1));
  return path;
}

describe('the resources of a node', () => {
  it('include standalone containers, but no tasks and no environment variables', async () => {
    const node = nodeWith({ containers: [container('db'), container('web.1', { taskId: 'a task' })] });
    const answer = await node.nodeContainers(THIS_NODE, LOCAL_CALL);
    assert.deepEqual([answer.total, answer.containers.map(({ name }) => name)], [1, ['db']]);
    assert.doesNotMatch(JSON.stringify(answer), /sesame/);
  });

  it('are limited, with the total number', async () => {
    const many = Array.from({ length: MAX_ENTRIES + 1 }, (_, at) => container(`c${at}`));
    const members = many.map(({ id, name }) => ({ containerId: id, name, address: '' }));
    const network = { id: 'n', spec: networkSpec(), subnet: '10.0.0.0/24' } as NodeNetworkMessage['network'];
    const node = nodeWith({ containers: many, networks: [{ network, members }] });
    const { containers, total } = await node.nodeContainers(THIS_NODE, LOCAL_CALL);
    assert.deepEqual([containers.length, total], [MAX_ENTRIES, MAX_ENTRIES + 1]);
    const [one] = (await node.nodeNetworks(THIS_NODE, LOCAL_CALL)).networks;
    assert.deepEqual([one?.members.length, one?.totalMembers], [MAX_NAMES, members.length]);
  });

  it('include the size of a volume only if it can be measured quickly', async () => {
    await withFolder(async (folder) => {
      const data = dirname(fill(join(folder, 'data', 'file')));
      const volumes = [volume('first', data, ['db']), volume('second', data)];
      // The first volume has ten minutes, and then the time is over.
      const readingsMs = [600_000, 0];
      const node = nodeWith({ volumes }, { nowMs: () => readingsMs.shift() ?? 700_000 });
      const volumesOfNode = (await node.nodeVolumes(THIS_NODE, LOCAL_CALL)).volumes;
      assert.ok((volumesOfNode[0]?.usedBytes ?? 0) >= MIB);
      assert.deepEqual([volumesOfNode[0]?.users, volumesOfNode[1]?.usedBytes], [['db'], undefined]);
    });
  });

  it('distinguish logs from other files of containers', async () => {
    await withFolder(async (folder) => {
      const own = join(folder, 'own');
      const tasks = join(folder, 'tasks');
      fill(join(own, 'db', 'upper', 'one'));
      fill(join(tasks, 'web', 'upper', 'two'));
      const ownLog = fill(join(own, 'db', 'log', 'db-json.log'));
      const taskLog = fill(join(folder, 'logs', 'web', 'web-json.log'));
      const containers = [
        container('db', { logPath: ownLog }),
        container('web.1', { taskId: 'web', logPath: taskLog }),
      ];
      const node = nodeWith({ containers }, { dataRoot: folder, layerFolders: [own, tasks] });
      const disk = await node.nodeDisk(THIS_NODE, LOCAL_CALL);
      const inMib = disk.shares.map(({ kind, usedBytes = -1 }) => [kind, Math.floor(usedBytes / MIB)]);
      assert.deepEqual(Object.fromEntries(inMib), {
        ...{ images: 0, volumes: 0, containers: 2, logs: 2, 'build-cache': 0 },
      });
      assert.ok(disk.sizeBytes > disk.freeBytes && disk.freeBytes > 0);
    });
  });
});

describe('a request for the resources of a node', () => {
  const own = nodeWith({ containers: [container('here')] });
  const control = {
    getNode: async ({ reference }: { readonly reference: string }) =>
      ({
        id: `id-of-${reference}`,
        description: nodeDescription(reference, { engineVersion: '0.0.9' }),
      }) as Node,
  };
  const askThrough = (callNode: () => AsyncGenerator<Uint8Array>) =>
    routeHoldings({
      control,
      local: own,
      remoteContainers: () => ({ kind: 'tasks', nodeId: 'id-of-h1', replica: {} as never, callNode }),
    });
  const namesOf = async (reference: string, callNode: () => AsyncGenerator<Uint8Array>) => {
    const { containers } = await askThrough(callNode).nodeContainers({ reference }, LOCAL_CALL);
    return containers.map(({ name }) => name);
  };

  it('is forwarded unless it is for this node', async () => {
    const other = nodeWith({ containers: [container('there')] });
    async function* callNode() {
      yield holdingsMethods.nodeContainers.response.encode(await other.nodeContainers(THIS_NODE, LOCAL_CALL));
    }
    assert.deepEqual(await namesOf('h1', callNode), ['here']);
    assert.deepEqual(await namesOf('h2', callNode), ['there']);
  });

  it('fails if the node is lost or runs an earlier version', async () => {
    const failing = (code: 'UNIMPLEMENTED' | 'UNAVAILABLE', message: string) =>
      // biome-ignore lint/correctness/useYield: it fails before it answers
      async function* () {
        throw new SkepError(code, message);
      };
    await assert.rejects(
      namesOf('h2', failing('UNIMPLEMENTED', 'what?')),
      refusal('UNIMPLEMENTED', /node h2 .* 0\.0\.9/),
    );
    await assert.rejects(
      namesOf('h2', failing('UNAVAILABLE', 'h2 is down')),
      refusal('UNAVAILABLE', /h2 is down/),
    );
  });
});
