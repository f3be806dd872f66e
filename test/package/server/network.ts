import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile, rm } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { type CommandResult, requireCommand, runCommand } from '../../../playground/command.ts';
import { bootInNamespaces } from './in-namespaces.ts';
import { type Machine, runOn } from './machine.ts';

/** An isolated network of servers with an SSH daemon, and of a laptop whose key they accept. */
export interface ServerNetwork {
  server(name: string): Machine;
  /** Runs a command on the laptop, which has the files of this machine, but a separate home folder. */
  onLaptop(argv: readonly string[], input?: string): Promise<CommandResult>;
  /** Replaces the configuration of ssh on the laptop. */
  writeSshConfig(text: string): Promise<void>;
  close(): Promise<void>;
}

const PUBLIC_PREFIX = '198.51.100';

/** The home folder of the user, because ssh ignores the variable HOME. */
const HOME = userInfo().homedir;
/** Creates a home folder with a new key, prints the public key, and keeps the namespaces open. */
const SET_UP_LAPTOP = `mount -t tmpfs tmpfs "$0"; cd "$0"; mkdir upper work
  mount -t overlay overlay -o lowerdir=$HOME,upperdir=upper,workdir=work $HOME
  rm -rf $HOME/.ssh; mkdir -m 700 $HOME/.ssh; ssh-keygen -q -t ed25519 -N '' -f $HOME/.ssh/id_ed25519
  cat $HOME/.ssh/id_ed25519.pub; exec sleep infinity`;

/** Makes the laptop a router that maps the address of a server to a private one, as a cloud does. */
function oneToOneScript(index: number, address: string, inServer: string, laptop: string): string {
  const [wire, router, inner] = [`wire${index}`, `192.168.${index}.1`, `192.168.${index}.2`];
  return `ip link set ${wire} nomaster; ip address add ${router}/24 dev ${wire}; ip address add ${address}/32 dev wires
    ${inServer} ip address flush dev eth0
    ${inServer} ip address add ${inner}/24 dev eth0
    ${inServer} ip route replace default via ${router}
    echo 1 > /proc/sys/net/ipv4/ip_forward
    nft 'table ip ${wire} {
      chain arriving { type nat hook prerouting priority -100; ip daddr ${address} dnat to ${inner}; }
      chain own { type nat hook output priority -100; ip daddr ${address} dnat to ${inner}; }
      chain leaving { type nat hook postrouting priority 100; ip saddr ${inner} snat to ${address}; ip daddr ${inner} fib saddr type local snat to ${laptop}; }
      chain passing { type filter hook forward priority 0; oifname ${wire} ct state new ct status ! dnat drop; }
    }'`;
}

/**
 * Boots a server for each name, with the addresses 198.51.100.1 and so on. The laptop is 198.51.100.100. No other network
 * may use `folder`. The servers in `behindNat` have their address on no interface. `prefix` replaces 198.51.100.
 */
export async function bootNetwork(
  folder: string,
  names: readonly string[],
  behindNat: readonly string[] = [],
  prefix = PUBLIC_PREFIX,
): Promise<ServerNetwork> {
  const laptopAddress = `${prefix}.100`;
  const home = join(folder, 'home');
  await mkdir(home, { recursive: true });
  const laptop = spawn('unshare', ['--net', '--mount', 'sh', '-ec', SET_UP_LAPTOP, home], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, HOME },
  });
  const ended = once(laptop, 'exit').then(([code]) => {
    throw new Error(`the laptop ended with exit code ${code}`);
  });
  // After the key has been read, the laptop may stop.
  ended.catch(() => undefined);
  const [key] = (await Promise.race([once(laptop.stdout, 'data'), ended])) as [Buffer];
  const servers: Machine[] = [];
  const close = async () => {
    await Promise.all(servers.map((server) => server.close()));
    laptop.kill('SIGKILL');
    await rm(folder, { recursive: true, force: true });
  };
  const addressOf = (index: number) => `${prefix}.${index + 1}`;
  const enterLaptop = ['nsenter', `--net=/proc/${laptop.pid}/ns/net`, `--mount=/proc/${laptop.pid}/ns/mnt`];
  try {
    for (const machine of await Promise.all(names.map((name) => bootInNamespaces(join(folder, name)))))
      servers.push(machine);
    await requireCommand([
      ...enterLaptop,
      'sh',
      '-ec',
      `ip link add wires type bridge; ip address add ${laptopAddress}/24 dev wires; ip link set wires up; ip link set lo up`,
    ]);
    for (const [index, name] of names.entries()) {
      const process = (await readFile(join(folder, name, 'process'), 'utf8')).trim();
      const inServer = `nsenter --target ${process} --net --uts`;
      const script = `${inServer} ip link delete eth0
        ip link add wire${index} type veth peer name eth0 netns /proc/${process}/ns/net
        ip link set wire${index} master wires up
        ${inServer} ip address add ${addressOf(index)}/24 dev eth0
        ${inServer} ip link set eth0 up
        ${inServer} ip route add default via ${laptopAddress}
        ${inServer} hostname ${name}
        ${behindNat.includes(name) ? oneToOneScript(index, addressOf(index), inServer, laptopAddress) : ''}`;
      await requireCommand([...enterLaptop, 'sh', '-ec', script]);
    }
    await Promise.all(
      servers.map((server) =>
        runOn(
          server,
          `mkdir -p -m 700 .ssh; echo '${String(key).trim()}' > .ssh/authorized_keys; echo "127.0.1.1 $(hostname)" >> /etc/hosts; systemctl start ssh`,
        ),
      ),
    );
  } catch (thrown) {
    await close();
    throw thrown;
  }
  const onLaptop = (argv: readonly string[], input = '') =>
    runCommand([...enterLaptop, ...argv], {
      input,
      environment: { PATH: process.env.PATH ?? '', HOME: HOME, XDG_RUNTIME_DIR: HOME },
    });
  return {
    server: (name) => servers[names.indexOf(name)] as Machine,
    onLaptop,
    async writeSshConfig(text) {
      await onLaptop(['sh', '-c', 'cat > $HOME/.ssh/config'], text);
    },
    close,
  };
}
