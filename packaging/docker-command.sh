#!/bin/sh
# usage: docker-command.sh link|unlink
# Links /usr/bin/docker to the script `docker` of this folder if the machine has nothing of Docker, or removes that link.
# The link belongs to no package, so a package with Docker's client replaces it. With DESTDIR, it works below that folder.
set -eu
root=${DESTDIR:-}
command=$root/usr/bin/docker
target=../lib/skep/packaging/docker

if [ "$(readlink "$command")" = "$target" ]; then rm "$command"; fi
[ "$1" = link ] || exit 0
for folder in /usr/bin /usr/sbin /usr/local/bin /usr/local/sbin /bin /snap/bin; do
  for program in "$root$folder/docker" "$root$folder/dockerd"; do
    if [ -e "$program" ] || [ -L "$program" ]; then exit 0; fi
  done
done
ln -s "$target" "$command"
