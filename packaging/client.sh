#!/bin/sh
# usage: client.sh [FOLDER]
# Creates skep-client-VERSION.tgz in FOLDER (default build/packages): the npm package with only the command line.
# Uses only the options of POSIX, so that it also works on macOS.
set -eu
umask 022
folder=${1:-$(dirname "$0")/../build/packages}
mkdir -p "$folder"
folder=$(cd "$folder" && pwd)
cd "$(dirname "$0")/.."
. bin/needs-node.sh
sh scripts/build-client.sh

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
mkdir -p "$work/bin" "$work/dist/cli/program" "$work/node_modules" "$work/licenses"
cp bin/skep bin/package.json bin/build-client.cjs bin/needs-node.* "$work/bin/"
cp dist/cli/start.cjs "$work/dist/cli/"
cp dist/cli/program/*.cjs "$work/dist/cli/program/"
cp LICENSE "$work/"
# The bundles load these two, and contain the others.
cp -R node_modules/re2js node_modules/smol-toml "$work/node_modules/"
for module in @grpc/grpc-js @js-sdsl/ordered-map @noble/hashes commander lodash.camelcase long protobufjs ws yaml @grpc/proto-loader; do
  cp node_modules/$module/LICENSE* "$work/licenses/${module##*/}"
done
node -e '
  const { version, license, engines, dependencies: all } = require("./package.json");
  const description = "The command line of Skep, which sets up and controls servers over SSH.";
  const dependencies = { re2js: all.re2js, "smol-toml": all["smol-toml"] };
  const own = { name: "skep-client", version, description, license, engines, bin: { skep: "bin/skep" } };
  console.log(JSON.stringify({ ...own, dependencies, bundleDependencies: true }, undefined, 2));
' >"$work/package.json"
name=$(cd "$work" && npm pack --silent --pack-destination "$folder")
echo "package: the client is ready. Install it with"
echo "    npm install --global $folder/$name"
