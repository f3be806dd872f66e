import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

const SCRIPT = `#!/bin/sh
for word; do
  [ "$previous" = -O ] && control=$word
  [ "$previous" = -L ] && ln -s "$XDG_RUNTIME_DIR/skep.sock" "\${word%%:*}"
  previous=$word
done
[ -n "$control" ] || exec sh -c "$word"
`;

/** Returns an environment whose `ssh` runs commands on this machine, and forwards to `skep.sock` in the folder. */
export function environmentWithSsh(folder: string): Readonly<Record<string, string>> {
  writeFileSync(join(folder, 'ssh'), SCRIPT, { mode: 0o755 });
  return {
    PATH: `${folder}:${process.env.PATH}`,
    TMPDIR: folder,
    XDG_CONFIG_HOME: folder,
    XDG_RUNTIME_DIR: folder,
  };
}
