// All commands for DRBD 8.4 and the file system on it (docs/decisions/0066-replicated-volumes.md).

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { HOUR_MS } from '../../../lib/text/units.ts';
import { nullIfMissing } from '../../../platform/files.ts';
import { runProgram } from '../../../platform/run-program.ts';
import type { MirrorLink } from '../../../proto/messages.ts';
import { type CopySight, linkText } from './core/copy-step.ts';
import { parseDrbdStatus } from './core/drbd-status.ts';

/** The machine whose kernel has the devices. */
export interface DrbdHost {
  /** Runs a script of `sh -e`, and returns its output. */
  run(script: string, variables: Readonly<Record<string, string>>, timeoutMs: number): Promise<string>;
  /** Returns null if the file is missing. */
  read(path: string): Promise<string | null>;
}

export const THIS_HOST: DrbdHost = {
  run: (script, variables, timeoutMs) =>
    // timeout(1) also ends the programs that the script has started.
    runProgram('timeout', ['--signal=KILL', String(timeoutMs / 1_000), 'sh', '-ec', script], {
      env: { PATH: `${process.env.PATH}:/usr/sbin:/sbin`, LC_ALL: 'C', ...variables },
      cwd: '/',
      timeoutMs: timeoutMs + 1_000,
    }),
  read: (path) => nullIfMissing(readFile(path, 'utf8')),
};

export interface Copy {
  readonly id: string;
  /** The minor number of its device. */
  readonly minor: number;
}

/** Has what is true of a device until the next boot. DRBD's settings belong to the kernel, and so does this folder. */
const RUN_FOLDER = '/run/skep-mirrors';
const DEVICE_TIMEOUT_MS = 60_000;
const FILES_TIMEOUT_MS = HOUR_MS;
const VERIFY_TIMEOUT_MS = 7 * 24 * HOUR_MS;
const BUSY_WAIT_SECONDS = 10;
const DRBD_MAJOR = 147;
const MEBIBYTE = 1024 ** 2;

const IS_UNSHARED = `! grep -q ' cs:' /proc/drbd || [ "$(cat /sys/module/drbd/parameters/usermode_helper)" = "$handler" ]`;

/** Before Linux 6.1, a loop device with direct I/O may ignore that its file is synchronous. */
const IS_RECENT = "! uname -r | grep -Eq '^([1-5]|6[.]0)[.-]'";
const OLD_KERNEL = 'its kernel is older than Linux 6.1; on Ubuntu 22.04, install linux-generic-hwe-22.04';

/** Prints why the machine cannot have copies. */
const CHECK = `refuse() { echo "$1"; exit; }
for need in drbdsetup:drbd-utils drbdmeta:drbd-utils mkfs.ext4:e2fsprogs resize2fs:e2fsprogs rsync:rsync losetup:mount; do
  command -v "\${need%:*}" >/dev/null || refuse "it lacks the package \${need#*:}"
done
[ -e /proc/drbd ] || modprobe drbd 2>/dev/null ||
  refuse "its kernel lacks the module drbd, which Debian has in linux-image and Ubuntu in linux-modules-extra-$(uname -r)"
grep -q '^version: 8[.]4[.]' /proc/drbd || refuse 'its module drbd is not version 8.4; remove the package drbd-dkms'
${IS_RECENT} || refuse '${OLD_KERNEL}'
type=$(stat -f -c %T "\${handler%/*}" 2>/dev/null || stat -f -c %T "\${handler%/*/*}/") ||
  refuse 'its folder of volumes cannot be read'
case $type in ext2/ext3 | xfs | btrfs) ;; *) refuse "its volumes are on $type, but copies need ext4, XFS or Btrfs" ;; esac
[ \${#handler} -lt 80 ] || refuse "the path $handler is too long for DRBD; use a shorter --data-root"
${IS_UNSHARED} || refuse 'another program uses DRBD on it'`;

const ALLOCATE = `umask 077; mkdir -p "$folder"
# Btrfs would need new room for each write.
chattr +C "$folder" 2>/dev/null || true
have=$(stat -c %s "$folder/data.img" 2>/dev/null || echo 0)
free=$(($(stat -f -c '%a * %S' "$folder")))
if [ "$have" -lt "$size" ] && [ $((size - have + spare)) -gt "$free" ]; then
  echo "its disk has $((free / ${MEBIBYTE})) MiB free, and needs $(((size - have + spare) / ${MEBIBYTE}))" >&2; exit 1
fi
fallocate -l "$meta_size" "$folder/meta.img"
fallocate -l "$size" "$folder/data.img"
sync "$folder/meta.img" "$folder/data.img"
for loop in $(loops meta.img) $(loops data.img); do losetup --set-capacity "$loop"; done`;

const ATTACH = `${IS_UNSHARED} || { echo 'another program uses DRBD' >&2; exit 1; }
${IS_RECENT} || { echo '${OLD_KERNEL}' >&2; exit 1; }
rm -f "$run/trusted" "$run/link"
echo "$minor" >"$run/minor"
if [ "$(cat "$handler" 2>/dev/null)" != "$handler_text" ]; then
  echo "$handler_text" >"$handler.new"; chmod 700 "$handler.new"; mv "$handler.new" "$handler"
fi
"$handler" check
printf %s "$handler" >/sys/module/drbd/parameters/usermode_helper
for module in loop crc32c_generic; do modprobe $module 2>/dev/null || true; done
# With smaller sectors than the disk has, there would be no direct I/O. Both copies need the same size.
data=$(open_loop data.img --sector-size=4096)
meta=$(open_loop meta.img)
# Each write is durable when it ends, because the mount sends no flushes.
chattr +S "$folder/data.img"
# A discard, as by fstrim, would give away the room of the file. Without discards, zeros are ordinary writes too.
echo 0 >"/sys/block/\${data#/dev/}/queue/discard_max_bytes"
drbdmeta "$minor" v08 "$meta" flex-external apply-al
drbdsetup new-resource "$resource"
# Fencing belongs to the disk. Without both disk and peer, a waiting write that the disk had taken would succeed.
drbdsetup resource-options "$resource" --on-no-data-accessible=suspend-io
drbdsetup new-minor "$resource" "$minor" 0
drbdsetup attach "$minor" "$data" "$meta" flexible --fencing=resource-and-stonith --on-io-error=detach \\
  --c-min-rate=10M --c-fill-target=1M`;

/** The link is noted first, because only it can end the connection. Containers would call from the address of the node. */
const CONNECT = `if grep -Eqs "^[^:]*: [0-9A-F]+:$(printf %04X "$port") [0-9A-F:]+ 0A " /proc/net/tcp /proc/net/tcp6; then
  echo "another program listens on port $port" >&2; exit 1
fi
echo "$link" >"$run/link"
nft -f - <<END
add table inet $table
delete table inet $table
table inet $table {
  chain input {
    type filter hook input priority filter; policy accept;
    tcp dport $port $family saddr $peer_address accept
    tcp dport $port $family daddr $address drop
  }
  chain forward {
    type filter hook forward priority filter; policy accept;
    tcp dport $port $family daddr $peer_address drop
  }
}
END
drbdsetup connect "$resource" $link --protocol=C --cram-hmac-alg=sha256 --shared-secret="$secret" \\
  --ping-int=2 --ping-timeout=20 --connect-int=3 --ko-count=3 --max-buffers=8000 --verify-alg=crc32c $discard`;

const DISCONNECT = `has 'cs:(StandAlone|Unconfigured)' || drbdsetup disconnect $(cat "$run/link") --force
until has 'cs:(StandAlone|Unconfigured)'; do sleep 0.1; done`;

/** Without its folder, a mount also ends in the containers that got it with a parent folder. */
const UNMOUNT = `if is_mounted; then umount --no-canonicalize $lazy "$folder/mount"; fi
[ ! -d "$folder/mount" ] || rmdir "$folder/mount" 2>/dev/null || mv "$folder/mount" "$folder/leftover.$$"`;

/** Programs of the node, such as the one that measures volumes, keep the file system busy for a moment. */
const DEMOTE = `deadline=$(($(cut -d. -f1 /proc/uptime) + ${BUSY_WAIT_SECONDS}))
while is_mounted && ! error=$(umount --no-canonicalize "$folder/mount" 2>&1); do
  if [ "$(cut -d. -f1 /proc/uptime)" -ge $deadline ]; then
    pid=$(find /proc/[0-9]*/cwd /proc/[0-9]*/fd -lname "*/\${folder##*/}/mount*" -print -quit 2>/dev/null | cut -d/ -f3)
    [ -z "$pid" ] || error="its folder is in use by $(cat "/proc/$pid/comm") (process $pid); end that first"
    echo "$error" >&2; exit 1
  fi
  sleep 0.25
done
${UNMOUNT}
drbdsetup secondary "$minor"`;

/**
 * The programs are killed first: when the device is thawed, a waiting write that has reached the own disk succeeds,
 * although the peer lacks it. Without the detach, so would all later ones.
 */
const EVICT = `if has cs:; then
  ${DISCONNECT}
  for container in $containers; do
    for pid in $(grep -lsF "/$container" /proc/[0-9]*/cgroup | cut -d/ -f3); do kill -KILL "$pid" 2>/dev/null || true; done
  done
  if has ro:Primary; then
    drbdsetup resource-options "$resource" --on-no-data-accessible=io-error
    has ds:Diskless || drbdsetup detach "$minor" --force
    until has 'ds:(Diskless|Failed)'; do sleep 0.1; done
    drbdsetup resume-io "$minor"
    lazy=--lazy; ${UNMOUNT}
    for attempt in $(seq 40); do drbdsetup secondary "$minor" 2>/dev/null && break; sleep 0.25; done
  fi
  drbdsetup down "$resource"
fi
for loop in $(loops data.img) $(loops meta.img); do losetup --detach "$loop"; done
nft "add table inet $table; delete table inet $table"
rm -f "$run/trusted" "$run/link"`;

/** DRBD never ends an empty flush that is under way when the device freezes, and only a reboot frees its program. */
const MOUNT = `mkdir -p "$folder/mount"
is_mounted || mount -t ext4 -o barrier=0,nodiscard,noinit_itable,errors=remount-ro "/dev/drbd$minor" "$folder/mount"`;

/** Containers get a subfolder, because databases refuse a folder with lost+found. */
const FORMAT = `is_mounted || mkfs.ext4 -q -F -b 4096 -m 0 -E nodiscard,lazy_journal_init "/dev/drbd$minor"
${MOUNT}
mkdir -p -m 755 "$folder/mount/data"
sync --file-system "$folder/mount"`;

/** Ends a restore that the loss of a node has interrupted (../restore-in-place.ts). */
const FINISH_RESTORE = `cd "$folder/mount"
[ -d data ] || mv restore/data data
rm -rf restore`;

/** The new parts of both files are zeros, so they need no copy. */
const GROW = `[ $(($(cat "/sys/block/drbd$minor/size") * 512)) -ge "$size" ] || drbdsetup resize "$minor" --assume-clean
until [ $(($(cat "/sys/block/drbd$minor/size") * 512)) -ge "$size" ]; do
  [ $((tries += 1)) -lt 100 ] || { echo 'the other copy has not grown' >&2; exit 1; }; sleep 0.1
done
output=$(resize2fs "/dev/drbd$minor" 2>&1) || { echo "$output" | grep -m 1 '^resize2fs:' >&2; exit 1; }`;

/**
 * DRBD does not tell whether a comparison was cut short, but counts the KiB that it has read since it connected. The
 * counter wraps at 2 TiB. If blocks differ, the whole copy is fetched again, which DRBD also resumes after a crash.
 */
const VERIFY = `count() { sed -nE "/^ *$minor: cs:/{n;s/.* $1:([0-9]+).*/\\1/p}" /proc/drbd; }
while has cs:Verify; do sleep 1; done
before=$(count dr)
drbdsetup verify "$minor" --start=0
while has cs:Verify; do sleep 1; done
unread=$((($(cat "/sys/block/drbd$minor/size") / 2 + before - $(count dr)) % ${2 ** 31}))
different=$(count oos)
[ $unread = 0 ] && has 'cs:Connected ro:Secondary/.* ds:UpToDate/UpToDate' || { echo 'it was interrupted' >&2; exit 1; }
[ "$different" = 0 ] || drbdsetup invalidate "$minor"`;

const FUNCTIONS = `has() { grep -Eq "^ *$minor:.* $1" /proc/drbd 2>/dev/null; }
is_mounted() { grep -q " ${DRBD_MAJOR}:$minor / " /proc/self/mountinfo; }
loops() { losetup --noheadings --output NAME --associated "$folder/$1"; }
open_loop() {
  loop=$(losetup --find --show --nooverlap $2 "$folder/$1")
  losetup --direct-io=on "$loop" 2>/dev/null || true
  echo "$loop"
}`;

const HAS_REQUESTS = `grep -A 1 "^ *$minor: cs:" /proc/drbd | grep -q ' ap:[1-9]'`;
/** The second field names the generation at which the peer has stayed behind, and is zero if it has not. */
const IS_AHEAD = `drbdsetup get-gi "$minor" | grep -Eq '^[0-9A-F]+:0*[1-9A-F]'`;

/**
 * The kernel asks this program whether a primary may write without its peer. Exit code 4 says yes. A frozen primary
 * that is ahead and has requests under way stops calling its peer. They may be writes for its own disk alone, which DRBD
 * would never end if the two met.
 */
const HANDLER = `#!/bin/sh
[ "$1" = fence-peer ] || exit 0
run=${RUN_FOLDER}/$2
[ -e "$run/alone" ] && exit 4
exec </dev/null >/dev/null 2>&1
${FUNCTIONS}
(
  set -e; flock 9; minor=$(cat "$run/minor")
  has 'ro:Primary/.* ds:[^ ]+ . s' && ${HAS_REQUESTS} && ${IS_AHEAD} || exit
  ${DISCONNECT}
) 9>"$run/lock" &
exit 1`;

/** A command of a killed daemon may still run. Each one that changes the state of the device waits for it. */
const LOCK = 'mkdir -p "$run"; exec 9>"$run/lock"; flock 9; rm -f "$run/alone"';

/** Room for the node's own data, which a copy must leave. */
const SPARE_BYTES = 256 * MEBIBYTE;

function sizesOf(sizeBytes: number) {
  // DRBD notes each 4 KiB in one bit.
  const metaBytes = (Math.ceil(sizeBytes / 32_768 / MEBIBYTE) + 1) * MEBIBYTE;
  return { size: String(sizeBytes), meta_size: String(metaBytes), spare: String(SPARE_BYTES) };
}

function linkVariables(link: MirrorLink, discardsOwnData: boolean) {
  const { address, peerAddress, port, secret } = link;
  return {
    ...{ address, peer_address: peerAddress, port: String(port), secret, link: linkText(link) },
    family: address.includes(':') ? 'ip6' : 'ip',
    discard: discardsOwnData ? '--discard-my-data' : '',
  };
}

async function lookAt(host: DrbdHost, { id, minor }: Copy): Promise<CopySight> {
  const run = join(RUN_FOLDER, `skep-${id}`);
  const paths = [join(run, 'trusted'), join(run, 'link'), '/proc/drbd', '/proc/self/mountinfo'];
  const [trusted, link, status, mounts] = await Promise.all(paths.map((path) => host.read(path)));
  return {
    device: parseDrbdStatus(status ?? '').get(minor),
    isTrusted: trusted !== null,
    link: link?.trim(),
    isMounted: mounts?.includes(` ${DRBD_MAJOR}:${minor} / `) === true,
  };
}

export type Drbd = ReturnType<typeof createDrbd>;

/** `root` has a folder for each copy. All operations can be repeated. */
export function createDrbd(host: DrbdHost, root: string) {
  const handler = join(root, 'handler');
  const run = (copy: Copy, script: string, variables = {}, timeoutMs = FILES_TIMEOUT_MS) => {
    const resource = `skep-${copy.id}`;
    const names = { resource, table: `skep_mirror_${copy.id}`, minor: String(copy.minor) };
    const paths = { handler, folder: join(root, copy.id), run: join(RUN_FOLDER, resource) };
    return host.run(`${FUNCTIONS}\n${script}`, { ...names, ...paths, ...variables }, timeoutMs);
  };
  const work = async (copy: Copy, script: string, variables = {}): Promise<void> =>
    void (await run(copy, script, variables));
  const change = async (copy: Copy, script: string, variables = {}): Promise<void> =>
    void (await run(copy, `${LOCK}\n${script}`, variables, DEVICE_TIMEOUT_MS));
  return {
    /** Returns why this machine cannot have copies; undefined if it can. */
    obstacle: async () => (await host.run(CHECK, { handler }, DEVICE_TIMEOUT_MS)).trim() || undefined,
    look: (copy: Copy) => lookAt(host, copy),
    /** Resolves when no earlier command can change the device any more. */
    settle: (copy: Copy) => change(copy, ''),
    create: (copy: Copy, sizeBytes: number) =>
      work(
        copy,
        `${ALLOCATE}\nmeta=$(open_loop meta.img)\ndrbdmeta --force "$minor" v08 "$meta" flex-external create-md`,
        sizesOf(sizeBytes),
      ),
    enlarge: (copy: Copy, sizeBytes: number) => work(copy, ALLOCATE, sizesOf(sizeBytes)),
    attach: (copy: Copy) => change(copy, ATTACH, { handler_text: HANDLER }),
    connect: (copy: Copy, link: MirrorLink, discardsOwnData: boolean) =>
      change(copy, CONNECT, linkVariables(link, discardsOwnData)),
    disconnect: (copy: Copy) => change(copy, DISCONNECT),
    /** Makes two new, connected copies current without copying their zeros. */
    declareEmpty: (copy: Copy) => change(copy, 'drbdsetup new-current-uuid "$minor" --clear-bitmap'),
    /** Compares all blocks of a connected secondary with its peer. If any differ, it becomes inconsistent and catches up. */
    verify: async (copy: Copy): Promise<void> => void (await run(copy, VERIFY, {}, VERIFY_TIMEOUT_MS)),
    trust: (copy: Copy) => change(copy, ': >"$run/trusted"'),
    promote: (copy: Copy) => change(copy, 'drbdsetup primary "$minor"'),
    promoteAlone: (copy: Copy, isForced: boolean) =>
      change(copy, `: >"$run/alone"; drbdsetup primary "$minor" ${isForced ? '--force' : ''}`),
    /** Lets a frozen primary write without its peer. */
    thaw: (copy: Copy) => change(copy, 'has cs:StandAlone; drbdsetup resume-io "$minor"'),
    /** Takes the device out of the kernel in any state, and kills the processes of the containers. */
    evict: (copy: Copy, containerIds: readonly string[]) =>
      change(copy, EVICT, { containers: containerIds.join(' ') }),
    format: (copy: Copy) => work(copy, FORMAT),
    mount: (copy: Copy) => work(copy, `${MOUNT}\n${FINISH_RESTORE}`),
    /** Unmounts an unused primary, and makes it a secondary. */
    demote: (copy: Copy) => work(copy, DEMOTE),
    grow: (copy: Copy, sizeBytes: number) => work(copy, GROW, sizesOf(sizeBytes)),
    /** Returns how full the mounted file system is, by its bytes or its inodes. */
    async usedPercent(copy: Copy): Promise<number> {
      const numbers = await run(copy, 'is_mounted; stat -f -c "%b %a %c %d" "$folder/mount"');
      const [blocks = 1, freeBlocks = 0, inodes = 1, freeInodes = 0] = numbers.split(' ').map(Number);
      return Math.round(100 * (1 - Math.min(freeBlocks / blocks, freeInodes / inodes)));
    },
  };
}
