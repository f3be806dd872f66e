// Delays the frames of a test host, also on kernels without netem.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { linkNames } from '../../../playground/core/names.ts';

/** Takes the place of the host's port at the bridge. Option 15, PACKET_VNET_HDR, keeps offloaded checksums valid. */
const PROGRAM = `
import collections, select, socket, subprocess, sys, time
port, bridge, delay = sys.argv[1], sys.argv[2], float(sys.argv[3]) / 1000
ip = lambda line: subprocess.run(['ip', 'link', *line.split()], check=True)
ip(f'add far master {bridge} up type veth peer name near')
ip('set near up')
ends = [socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) for _ in range(2)]
for end, name in zip(ends, [port, 'near']):
    end.setsockopt(263, 15, 1)
    end.bind((name, 3))
ip(f'set {port} nomaster')
print('ready', flush=True)
queue = collections.deque()
while True:
    wait = max(0, queue[0][0] - time.monotonic()) if queue else None
    for end in select.select([*ends, sys.stdin], [], [], wait)[0]:
        if end is sys.stdin: sys.exit()
        frame, source = end.recvfrom(70000)
        if source[2] != socket.PACKET_OUTGOING:
            queue.append((time.monotonic() + delay, ends[end is ends[0]], frame))
    while queue and queue[0][0] <= time.monotonic():
        _, end, frame = queue.popleft()
        end.send(frame)
`;

/** The delay lasts as long as the host. */
export async function delayHost(name: string, host: string, roundTripMs: number): Promise<void> {
  const { switchName, portOf } = linkNames(name);
  const words = ['python3', '-c', PROGRAM, portOf(host), switchName, String(roundTripMs / 2)];
  const child = spawn('nsenter', [`--net=/run/netns/${switchName}`, ...words], {
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  await once(child.stdout, 'data', { signal: AbortSignal.timeout(60_000) });
}
