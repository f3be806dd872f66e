#!/bin/sh
# usage: selinux.sh load|unload
# Adds Skep and its containers to the SELinux policy of Debian, or removes them, and relabels Skep's files. Does nothing on
# other systems. Takes half a minute, or a second if the module is already loaded.
set -eu
module=/usr/share/selinux/packages/skep.cil

command -v semodule >/dev/null && [ -e /etc/selinux/config ] || exit 0
type=$(sed -n 's/^SELINUXTYPE=//p' /etc/selinux/config)
# The policies of other distributions have different names and rules.
[ "$type" = default ] && [ -d /var/lib/selinux/default ] || exit 0

# semodule before 3.4 prints no checksums, so with those versions the module is always reloaded.
list_modules() { semodule --store=default --list-modules=full "$@" 2>/dev/null; }

label() {
  for folder in /usr/lib/skep /etc/skep /var/lib/skep; do
    [ ! -e "$folder" ] || restorecon -R "$folder"
  done
}

case ${1:-} in
load)
  if list_modules --checksum | grep -q "^400 skep .*$(sha256sum <"$module" | cut -d ' ' -f 1)"; then exit 0; fi
  echo "skep: adding the container module to the SELinux policy"
  semodule --store=default --priority=400 --install="$module"
  label
  ;;
unload)
  list_modules | grep -q '^400 skep ' || exit 0
  echo "skep: removing the container module from the SELinux policy"
  semodule --store=default --priority=400 --remove=skep
  label
  ;;
*)
  echo "usage: selinux.sh load|unload" >&2
  exit 2
  ;;
esac
