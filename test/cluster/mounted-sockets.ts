import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { systemCodeOf } from '../../lib/errors.ts';
import { eventually, type RunningContainer } from './test-cluster.ts';

export const SOCKET_MOUNT = 'type=bind,source=/run/skep/docker.sock,target=/var/run/docker.sock,readonly';

/** Returns the answer at the socket that a container of hello-web has mounted, or the code of the error. */
export function pingApi({ pid }: Pick<RunningContainer, 'pid'>): Promise<string> {
  const request = { socketPath: `/proc/${pid}/root/var/run/docker.sock`, path: '/_ping', agent: false };
  return new Promise((resolve) => {
    get(request, (response) => resolve(text(response))).on('error', (error) => resolve(systemCodeOf(error)));
  });
}

export function awaitApi(container: Pick<RunningContainer, 'pid'>): Promise<void> {
  return eventually("the container reaches Docker's API", async () => {
    const answer = await pingApi(container);
    return answer === 'OK' ? '' : `the answer is ${answer}`;
  });
}
