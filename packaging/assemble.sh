#!/bin/sh
# usage: assemble.sh [--uncompressed|--for-upload] SKEP.tgz FOLDER amd64|arm64…
# Creates a Debian package and an archive for each architecture in FOLDER, from the npm package, which was built and
# tested. Two runs for one commit create the same bytes. `--uncompressed` saves time in tests.
# `--for-upload` only creates the Debian package, and compresses it in seconds instead of minutes.
set -eu
umask 022
compression=xz
level=
case $1 in
  --uncompressed) compression=none && shift ;;
  --for-upload) compression=gzip level=-z2 && shift ;;
esac
npm_package=$(realpath "$1")
output=$(realpath "$2")
shift 2
cd "$(dirname "$0")/.."

SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || true)}
if [ -z "$SOURCE_DATE_EPOCH" ]; then
  echo "package: cannot read the time of the last commit without a git repository: set SOURCE_DATE_EPOCH" >&2
  exit 1
fi
export SOURCE_DATE_EPOCH
version=$(node -p 'require("./package.json").version')
fetched=$PWD/build/package
work=$fetched/assembling.$$
# Remove the folders of runs that were killed.
for folder in "$fetched"/assembling.*; do [ -e "/proc/${folder##*.}" ] || rm -rf "$folder"; done
mkdir "$work"
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

# Creates the files for all architectures: the npm package, the systemd unit, man pages and shell completions.
lay_out_common() {
  library=$common/usr/lib/skep
  documents=$common/usr/share/doc/skep
  mkdir -p "$library/packaging" "$documents" "$common/usr/bin" "$common/usr/lib/systemd/system" "$common/etc/skep" \
    "$common/usr/share/bash-completion/completions" "$common/usr/share/zsh/vendor-completions" \
    "$common/usr/share/fish/vendor_completions.d" "$common/usr/share/man"
  tar --extract --file "$npm_package" --directory "$library" --strip-components=1
  for document in ARCHITECTURE.md CHANGELOG.md README.md docs; do mv "$library/$document" "$documents/"; done
  for launcher in skep skepd skep-runtime; do
    use_included_node <"bin/$launcher" >"$library/bin/$launcher"
    ln -s "../lib/skep/bin/$launcher" "$common/usr/bin/$launcher"
  done
  rm "$library/bin/needs-node.sh"
  sed 's|^ExecStart=skepd|ExecStart=/usr/bin/skepd|; /^# In .*npm put it/d' docs/skepd.service >"$common/usr/lib/systemd/system/skepd.service"
  cp packaging/skepd.conf "$common/etc/skep/"
  # Settings that stop other programs from restarting Skep, and from changing its links, rules and routes.
  cp -R packaging/host/etc packaging/host/usr "$common/"
  cp packaging/end-node.sh packaging/selinux.sh packaging/docker packaging/docker-command.sh packaging/completion/complete "$library/packaging/"
  cp packaging/completion/skep.bash "$common/usr/share/bash-completion/completions/skep"
  cp packaging/completion/_skep "$common/usr/share/zsh/vendor-completions/"
  cp packaging/completion/skep.fish "$common/usr/share/fish/vendor_completions.d/"
  node dist/packaging/description/main.js "$work/description"
  mv "$work/description/commands.tsv" "$library/packaging/"
  mv "$work/description"/man* "$common/usr/share/man/"
  find "$common/usr/share/man" -type f -exec gzip -9n {} +
}

# Changes a launcher of the npm package, which searches for Node.js, to use the one in this package.
use_included_node() {
  sed -e '/needs-node\.sh/d' -e 's|command -v node >/dev/null && exec node |exec /usr/lib/skep/bin/node |' -e 's|^exec node |exec /usr/lib/skep/bin/node |'
}

write_copyright() {
  echo "Skep is under the Apache License 2.0: /usr/share/common-licenses/Apache-2.0"
  echo "The licenses of the npm packages are in their folders below /usr/lib/skep/node_modules."
  for library in "$common/usr/lib/skep/build/copyright"/*; do
    printf '\n\n==== %s, part of the native programs ====\n\n' "$(basename "$library")"
    cat "$library"
  done
  printf '\n\n==== Node.js ====\n\n'
  cat "$1/LICENSE"
}

# Creates all files for one architecture in $root.
lay_out() {
  cp -a "$common" "$root"
  node=$fetched/$(sed -n "s/.* \(node-linux-$1-.*\)[.]tgz$/\1/p" packaging/node.sha256)
  cp "$node/bin/node" "$root/usr/lib/skep/bin/node"
  rm -r "$root/usr/lib/skep/build"
  mkdir "$root/usr/lib/skep/build"
  cp "$fetched/$architecture/skep-keeper" "$fetched/$architecture/skep-unpack" "$fetched/$architecture/skep-dns" \
    "$fetched/$architecture/system-calls.node" \
    "$root/usr/lib/skep/build/"
  write_copyright "$node" >"$root/usr/share/doc/skep/copyright"
  chmod -R u=rwX,go=rX "$root"
  chmod 755 "$root/usr/lib/skep/bin"/skep* "$root/usr/lib/skep/bin/node" "$root/usr/lib/skep/packaging/complete" \
    "$root/usr/lib/skep/packaging"/docker* "$root/usr/lib/skep/packaging/end-node.sh" "$root/usr/lib/skep/packaging/selinux.sh" "$root/usr/lib/skep/build"/*
}

set_times() { find "$1" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +; }

make_deb() {
  mkdir "$root/DEBIAN"
  kibibytes=$(find "$root/usr" "$root/etc" -type f -printf '%s\n' | awk '{ sum += int(($1 + 1023) / 1024) } END { print sum }')
  sed -e "s/@VERSION@/$version/" -e "s/@ARCHITECTURE@/$architecture/" -e "s/@SIZE@/$kibibytes/" packaging/debian/control >"$root/DEBIAN/control"
  (cd "$root" && find etc -type f -printf '/%p\n' | LC_ALL=C sort >DEBIAN/conffiles)
  (cd "$root" && find usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum >DEBIAN/md5sums)
  for script in postinst prerm postrm; do install -m 755 "packaging/debian/$script" "$root/DEBIAN/"; done
  install -m 644 packaging/debian/triggers "$root/DEBIAN/"
  set_times "$root"
  dpkg-deb --root-owner-group -Z"$compression" $level --build "$root" "$work/skep.deb" >/dev/null
  mv "$work/skep.deb" "$output/skep_${version}_$architecture.deb"
  rm -r "$root/DEBIAN"
}

make_archive() {
  folder=skep_${version}_$architecture
  mkdir "$work/$folder"
  mv "$root" "$work/$folder/root"
  install -m 755 packaging/archive/install.sh packaging/archive/remove.sh "$work/$folder/"
  set_times "$work/$folder"
  tar --create --file "$work/$folder.tar" --directory "$work" --sort=name --format=gnu --owner=0 --group=0 --numeric-owner "$folder"
  # Every machine has gzip.
  [ "$compression" = none ] || gzip -n "$work/$folder.tar"
  mv "$work/$folder".tar* "$output/"
  rm -r "${work:?}/$folder"
}

common=$work/common
lay_out_common
for architecture; do
  case $architecture in
  amd64) processor=x64 ;;
  arm64) processor=arm64 ;;
  *) echo "package: there is no package for $architecture, only for amd64 and arm64" >&2; exit 2 ;;
  esac
  root=$work/$architecture
  lay_out "$processor"
  make_deb
  [ "$compression" = gzip ] || make_archive
done
