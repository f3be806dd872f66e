import { setTimeout as pause } from 'node:timers/promises';
import type { NodeInfo } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import {
  HAPROXY_SCRIPT,
  MISSING_SCRIPT,
  missingProgramsWarning,
  oldHaproxyWarning,
} from './core/recommended.ts';
import type { Server } from './servers.ts';

const INSTALL_TIMEOUT_MS = 10 * 60_000;
const DAEMON_TIMEOUT_MS = 60_000;
const POLL_MS = 200;

/**
 * Fetches the package lists, without which apt skips recommended packages in silence. On a new server, automatic updates
 * may hold the lock of the lists, for which apt does not wait.
 */
const UPDATE_LISTS = `
tries=30
while timeout 60 apt-get $options update 2>&1 | grep /var/lib/apt/lists/lock && [ $((tries -= 1)) -gt 0 ]; do sleep 2; done`;

/** The packages up to 0.4.0 did not depend on it, so an upgrade may have to fetch it too. */
const LACKS_LIBRARY = `! dpkg-query --show --showformat='\${db:Status-Status}\\n' libatomic1 2>/dev/null | grep -qx installed`;

/** The package only suggests the tools for replicated volumes, because what they recommend includes a mail server. */
const INSTALL_DRBD = `if PATH=$PATH:/usr/sbin modinfo drbd >/dev/null 2>&1; then
  apt-get $options --no-install-recommends --no-upgrade install drbd-utils e2fsprogs || true
fi`;

/**
 * Returns a script that installs a package file, also over a half-configured one, and keeps an edited skepd.conf. If the
 * installation fails, it is retried without the recommended packages, which the settings of many cloud images would skip.
 */
const installScript = (file: string, isFirst: boolean) => `
export DEBIAN_FRONTEND=noninteractive
exec 2>&1
trap 'rm -f ${file}' EXIT
options='--yes --quiet -o DPkg::Lock::Timeout=180 -o Acquire::Retries=0 -o Acquire::http::Timeout=10 -o Acquire::https::Timeout=10
  -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold'
if ${LACKS_LIBRARY}${isFirst ? ` || [ -n "$(${MISSING_SCRIPT})" ]` : ''}; then ${UPDATE_LISTS}
fi
case $(dpkg-query --show --showformat='\${db:Status-Status}' skep 2>/dev/null) in
  unpacked | half-configured) dpkg --force-confdef --force-confold --configure skep ;;
esac
apt-get $options --install-recommends install --reinstall ${file} ||
  apt-get $options --no-install-recommends install --reinstall ${file} || exit 1
${INSTALL_DRBD}
[ -z "\${SUDO_USER:-}" ] || usermod --append --groups skep "$SUDO_USER"
`;

export async function installOn(context: Context, server: Server, path: string): Promise<void> {
  context.terminal.writeOut(`${server.name}: installing ${path.slice(path.lastIndexOf('/') + 1)}\n`);
  const isFirst = server.facts.version === '';
  await server.run(installScript(await server.upload(path), isFirst), INSTALL_TIMEOUT_MS);
  // The first installation adds the user to the group skep, which takes effect at the next login.
  if (isFirst) await server.reconnect();
}

export async function warnOfMissingPrograms({ terminal }: Context, server: Server): Promise<void> {
  const output = await server.run(`${MISSING_SCRIPT}\n${HAPROXY_SCRIPT}`);
  for (const warning of [missingProgramsWarning(output), oldHaproxyWarning(output)])
    if (warning !== undefined) terminal.writeError(`Warning: ${server.name} ${warning}\n`);
}

export async function awaitDaemon({ node }: Server): Promise<NodeInfo> {
  const deadlineMs = Date.now() + DAEMON_TIMEOUT_MS;
  for (;;) {
    try {
      return await node.local().info({});
    } catch (thrown) {
      if (Date.now() > deadlineMs) throw thrown;
      await pause(POLL_MS);
    }
  }
}
