#!/bin/sh
# usage: build.sh [--folder FOLDER] [--url URL] [--key KEY] [--arch amd64|arm64] [--no-build]
# Builds all packages of Skep in FOLDER (default build/packages): the npm packages, and a Debian package and an archive for
# each architecture. Also creates the other files that a web server at URL needs for installations and upgrades:
# SHA256SUMS, install.sh, and an apt repository, signed with the gpg key KEY. Keeps earlier versions in FOLDER, and reuses
# its URL and KEY. `--arch` builds for one architecture, in half the time.
# `--no-build` only updates the lists of packages, for example after one was removed.
set -eu
umask 022

fail() {
  echo "package: $1" >&2
  exit 1
}

folder=$(dirname "$0")/../build/packages
url=
key=
build=yes
architectures='amd64 arm64'
while [ $# -gt 0 ]; do
  case $1 in
    --no-build) build= && shift && continue ;;
    --folder | --url | --key | --arch) [ -n "${2:-}" ] || fail "$1 needs a value" ;;
    *) fail "unknown option $1: use --folder FOLDER, --url URL, --key KEY, --arch NAME or --no-build" ;;
  esac
  case $1 in
    --folder) folder=$2 ;;
    --url) url=${2%/} ;;
    --key) key=$2 ;;
    --arch) architectures=$2 && case $2 in amd64 | arm64) ;; *) fail "there is no package for $2: use --arch amd64 or --arch arm64" ;; esac ;;
  esac
  shift 2
done
mkdir -p "$folder"
folder=$(realpath "$folder")
cd "$(dirname "$0")/.."

# usage: fingerprints --show-keys FILE | --list-secret-keys KEY
# Prints the fingerprints of primary keys, without those of subkeys.
fingerprints() {
  gpg --batch --with-colons "$1" "$2" 2>/dev/null | awk -F: '$1 == "pub" || $1 == "sec" { primary = 1 } $1 == "fpr" && primary { print $10; primary = 0 }'
}

sign() { gpg --batch --yes --local-user "$key" --armor "$@"; }

# The URL and the key are checked before the build, which takes minutes.
choose_url() {
  if [ -z "$url" ] && [ -e "$folder/install.sh" ]; then
    # shellcheck disable=SC2016
    url=$(sed -n 's/^  url=${SKEP_PACKAGES_URL:-\(.*\)}$/\1/p' "$folder/install.sh")
  fi
  case $url in
    *[!A-Za-z0-9.:/_~%@-]*) fail "--url $url contains characters that are not allowed in an address" ;;
    '' | http://?* | https://?*) ;;
    *) fail "--url $url is not the address of a folder on a web server, such as https://packages.example.com" ;;
  esac
}

choose_key() {
  trusted=
  [ ! -e "$folder/skep.asc" ] || trusted=$(fingerprints --show-keys "$folder/skep.asc")
  requested=${key:-$trusted}
  [ -n "$requested" ] || return 0
  [ -n "$key" ] || [ -n "$(fingerprints --list-secret-keys "$trusted")" ] ||
    fail "the packages in $folder are signed with the key $trusted, which gpg does not have here: import it with \`gpg --import\`"
  key=$(fingerprints --list-secret-keys "$requested")
  case $key in
    '') fail "gpg has no secret key $requested: \`gpg --list-secret-keys\` lists the available keys" ;;
    *[!0-9A-F]*) fail "gpg has several secret keys for $requested: choose one by its fingerprint, from \`gpg --list-secret-keys\`" ;;
  esac
  if [ -n "$trusted" ] && [ "$key" != "$trusted" ]; then
    fail "servers that use $folder trust the key $trusted, and would refuse packages signed with $key. Leave out --key; or remove $folder/skep.asc to change the key, and run install.sh again on each server"
  fi
  # gpg asks for the passphrase of the key, if it has one.
  [ ! -t 0 ] || GPG_TTY=$(tty)
  export GPG_TTY
  sign --detach-sign --output - packaging/install.sh >/dev/null || fail "gpg cannot sign with the key $requested, for the reason above"
}

build_packages() {
  name=$(npm pack --silent --pack-destination "$work" | tail -n 1)
  echo "package: compressing, which takes a few minutes"
  # shellcheck disable=SC2086
  sh packaging/assemble.sh "$work/$name" "$work" $architectures
  sh packaging/client.sh "$work" >/dev/null
  replaced=$folder/$name
  if [ -n "$key" ] && [ -e "$replaced" ] && ! cmp -s "$work/$name" "$replaced"; then
    echo "package: $name in $folder was replaced by a different build. Servers that already have this version do not upgrade: for an upgrade, change the version in package.json"
  fi
  mv "$work"/skep* "$folder/"
}

# Tells each client the address and the checksums of the Debian packages of its version, which it installs on servers.
complete_clients() {
  for client in "$folder"/skep-client-*.tgz; do
    [ -e "$client" ] || continue
    version=${client##*/skep-client-}
    tar --extract --file "$client" --directory "$work"
    mkdir -p "$work/package/published"
    echo "$url" >"$work/package/published/url"
    (cd "$folder" && find . -maxdepth 1 -name "skep_${version%.tgz}_*.deb" -printf '%f\n' | LC_ALL=C sort |
      xargs -r sha256sum) >"$work/package/published/SHA256SUMS"
    (cd "$work" && find package -type f | LC_ALL=C sort |
      tar --create --files-from - --owner=0 --group=0 --numeric-owner --mtime=@499162500 | gzip -n) >"$work/client"
    mv "$work/client" "$client"
    rm -r "$work/package"
  done
}

# Lists the newest version first, which install.sh relies on.
write_checksums() {
  (cd "$folder" && find . -maxdepth 1 -type f \( -name 'skep_*.deb' -o -name 'skep_*.tar.gz' -o -name 'skep-*.tgz' \) -printf '%f\n' |
    LC_ALL=C sort -t _ -k 2,2Vr -k 1,1Vr | xargs -r sha256sum) >"$work/SHA256SUMS"
}

# https://wiki.debian.org/DebianRepository/Format; the packages are next to `dists`.
write_repository() {
  release=$work/dists/stable
  for architecture in amd64 arm64; do
    list=$release/main/binary-$architecture
    mkdir -p "$list"
    (cd "$folder" && for package in skep_*_"$architecture".deb; do
      [ ! -e "$package" ] || apt-ftparchive packages "$package"
    done) >"$list/Packages"
    gzip -9nk "$list/Packages"
  done
  set -- Origin=Skep Label=Skep Suite=stable Codename=stable Components=main 'Architectures=amd64 arm64'
  for field; do set -- "$@" -o "APT::FTPArchive::Release::$field" && shift; done
  apt-ftparchive "$@" release "$release" >"$work/Release"
  mv "$work/Release" "$release/Release"
  sign --clear-sign --output "$release/InRelease" "$release/Release"
  sign --detach-sign --output "$release/Release.gpg" "$release/Release"
  sign --detach-sign --output "$work/SHA256SUMS.asc" "$work/SHA256SUMS"
  gpg --batch --armor --no-comments --export-options export-minimal --export "$key" >"$work/skep.asc"
}

write_installer() {
  public_key=
  [ -z "$key" ] || public_key=$(cat "$work/skep.asc")
  URL=$url KEY=$public_key awk '/=.*@(URL|KEY)@/ { gsub(/@URL@/, ENVIRON["URL"]); gsub(/@KEY@/, ENVIRON["KEY"]) } { print }' \
    packaging/install.sh >"$work/install.sh"
}

report() {
  echo "package: $folder is ready to be uploaded to a web server. Servers then install and upgrade Skep with"
  if [ -n "$url" ]; then
    echo "    curl -fsSL $url/install.sh | sh"
    echo "package: users install the client with"
    echo "    npm install --global $url/skep-client-$(node -p 'require("./package.json").version').tgz"
  else
    echo "    curl -fsSL URL/install.sh | SKEP_PACKAGES_URL=URL sh"
    echo "package: with --url URL, install.sh contains the address"
  fi
  [ -n "$key" ] || echo "package: the packages are not signed, so there is no apt repository: --key KEY signs them with a gpg key"
}

choose_url
choose_key
# The work folder is on the same file system, so that each file is replaced atomically.
work=$folder/.new.$$
# Remove the folders of runs that were killed.
for left in "$folder"/.new.*; do [ -e "/proc/${left##*.}" ] || rm -rf "$left"; done
mkdir "$work"
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
[ -z "$build" ] || build_packages
complete_clients
write_checksums
[ -z "$key" ] || write_repository
write_installer
rm -rf "$folder/dists" "$folder/SHA256SUMS.asc"
chmod -R u=rwX,go=rX "$work"
mv "$work"/* "$folder/"
ls -l "$folder"
report
