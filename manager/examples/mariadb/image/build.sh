#!/bin/sh
# Makes an image from the MariaDB of this machine, and gives it a name: build.sh NAME:TAG
set -eu
here=$(dirname "$0")
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
programs=$(for name in mariadbd mariadb setpriv sh cat chown sed; do command -v "$name"; done)
libraries=$(ldd $programs | grep -o '/[^ ]* (' | tr -d ' (' | sort -u)
mkdir -p "$root/bin" "$root/tmp" "$root/var/lib/mysql"
chmod 1777 "$root/tmp"
cp -L $programs "$here/server" "$here/query" "$root/bin"
cp -L --parents $libraries "$root"
cp -Lr --parents /usr/share/m*/english /usr/share/m*/m*_system_tables.sql "$root"
tar -c -C "$root" . | docker import \
  --change "ENV PATH=/bin VERSION=$1" \
  --change 'CMD ["server"]' \
  --change 'HEALTHCHECK --interval=10s --start-period=1m CMD mariadb --no-defaults -S /tmp/socket -u health -e "DO 1"' \
  - "$1"
