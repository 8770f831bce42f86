#!/bin/sh
# Installs a host's folder that "sailring init" generated, and starts the peer under systemd.
# Run it as root on that host, and again after every change to the folder. See docs/deploy/cluster.md.
set -eu
cd "$(dirname "$0")"

fail() {
  echo "install.sh: $1" >&2
  exit 1
}

# Copies a file that differs from the installed one, keeps the old one as FILE~, and returns whether it did.
update() {
  mode=$1 group=$2 source=$3 target=$4
  if cmp -s "$source" "$target"; then
    chgrp "$group" "$target" && chmod "$mode" "$target" || exit 1
    return 1
  fi
  install -D -b -m "$mode" -g "$group" "$source" "$target" || exit 1
  echo "installed $target"
}

[ "$(id -u)" = 0 ] || fail 'this script must run as root; run it with sudo'
[ -f peer.yaml ] || fail "$PWD has no peer.yaml; run the copy in a host's folder from \"sailring init\""
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
for program in node sailring; do
  command -v $program >/dev/null || fail "$program is not in $PATH; install it for all users, outside any home folder"
done
if [ -f keepalived.conf ]; then
  for program in keepalived curl; do
    command -v $program >/dev/null || fail "$program was not found; install the package $program"
  done
  interface=$(sed -n 's/^ *interface \([^ ]*\).*/\1/p' keepalived.conf | head -n 1)
  [ -e "/sys/class/net/$interface" ] ||
    fail "this host has no network interface $interface; correct keepalived.conf, or run \"sailring init\" with --interface"
fi
sailring check -c peer.yaml

id sailring >/dev/null 2>&1 || useradd --system --user-group --no-create-home --shell /usr/sbin/nologin sailring
install -d -m 750 -g sailring /etc/sailring
# The peer may read its files but not change them. The folder "data" holds the state of a run in a terminal.
find . -path ./data -prune -o -type f ! -name install.sh ! -name sailring.service ! -name keepalived.conf \
  ! -name '*.replaced' ! -name '*.replaced.[0-9]*' ! -name '*.generated' -print | while read -r file; do
  update 640 sailring "$file" "/etc/sailring/${file#./}" || true
done

if update 644 root sailring.service /etc/systemd/system/sailring.service; then systemctl daemon-reload; fi
systemctl enable sailring
# A reload keeps all calls. The journal lists the changed keys that need a restart.
is_applied=true
systemctl reload-or-restart sailring || is_applied=false

if [ -f keepalived.conf ]; then
  systemctl enable keepalived
  if update 644 root keepalived.conf /etc/keepalived/keepalived.conf; then
    systemctl reload-or-restart keepalived
  else
    systemctl start keepalived
  fi
fi

$is_applied || fail 'the peer has not applied all of its files; "journalctl -u sailring -n 20" says why'
