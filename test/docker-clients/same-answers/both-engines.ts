import { readFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { startLocalNode } from '../../daemon/local-node.ts';
import { ask } from '../../docker-api/docker-client.ts';
import { startRealEngine } from '../real-engine.ts';
import { type EngineSide, sideOf } from './engine-side.ts';
import { beginSwarm } from './swarm-side.ts';

/** The images of both engines, with the same files. */
const IMAGES: Readonly<Record<string, readonly string[]>> = {
  box: ['ENV PATH=/bin', 'CMD ["sh"]', 'EXPOSE 7070'],
  shop: [
    ...[
      'ENV PATH=/bin SHOP=open',
      'ENTRYPOINT ["sh", "-c"]',
      'CMD ["sleep 1000"]',
      'VOLUME /anonymous',
      'USER bee',
    ],
    ...['WORKDIR /tmp', 'LABEL a=image shop=yes', 'HEALTHCHECK --interval=1h CMD true'],
  ],
};

function importImage(
  socketPath: string,
  name: string,
  changes: readonly string[],
  archive: Buffer,
): Promise<void> {
  const query = new URLSearchParams([
    ['fromSrc', '-'],
    ['repo', name],
    ...changes.map((change) => ['changes', change] as [string, string]),
  ]);
  return new Promise((resolve, reject) => {
    const sent = request(
      { socketPath, method: 'POST', path: `/v1.41/images/create?${query}`, agent: false },
      (answer) => {
        let text = '';
        answer.on('data', (piece) => {
          text += piece;
        });
        answer.on('end', () => (answer.statusCode === 200 ? resolve() : reject(new Error(text))));
      },
    );
    sent.on('error', reject);
    sent.end(archive);
  });
}

export interface BothEngines {
  readonly sides: readonly [real: EngineSide, own: EngineSide];
  close(): Promise<void>;
}

/** Starts Docker Engine and a node of Skep with separate networks, or in separate swarms, with the same images. */
export async function startBothEngines({ inSwarm = false } = {}): Promise<BothEngines> {
  const [engine, node] = await Promise.all([startRealEngine(), startLocalNode()]);
  const close = async () => {
    await Promise.all([engine.close(), node.close()]);
  };
  try {
    const archive = readFileSync(join(node.folder, 'box.tar'));
    const sockets = [engine.socketPath, node.dockerSocket] as const;
    for (const socketPath of sockets) {
      for (const [name, changes] of Object.entries(IMAGES))
        await importImage(socketPath, name, changes, archive);
    }
    const sides = [sideOf(sockets[0], inSwarm), sideOf(sockets[1], inSwarm)] as const;
    if (inSwarm) await Promise.all(sides.map(beginSwarm));
    for (const { socketPath, names } of sides) {
      for (const name of Object.keys(IMAGES)) {
        const { Id } = JSON.parse((await ask(socketPath, 'GET', `/v1.41/images/${name}/json`)).text);
        names.set(Id.replace('sha256:', ''), `image ${name}`);
      }
    }
    return { sides, close };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}
