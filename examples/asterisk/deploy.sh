#!/bin/sh
# Usage: sh site/deploy.sh [NAME...]
# Installs the files of Asterisk, the peer and keepalived on all hosts, or on the named ones in
# that order, and reloads the services without ending calls. Run it in the folder that contains
# sailring-cluster. It logs in as root, or with sudo as SSH_USER. See runbook.md.
set -eu
site=$(dirname "$0")

fail() {
  echo "deploy.sh: $1" >&2
  exit 1
}

addresses_in() { sed -n 's/^ *unicast_src_ip \([^ ]*\).*/\1/p' "$@"; }

if [ $# = 0 ]; then
  for file in sailring-cluster/*/keepalived.conf; do set -- "$@" "$(basename "${file%/*}")"; done
fi
for name; do
  [ -f "sailring-cluster/$name/keepalived.conf" ] ||
    fail "$PWD has no sailring-cluster/$name/keepalived.conf; check the folder and the name, and run \"sailring init\" with --floating first"
done
published=$(grep -lE '^password *= *secret-of-(alice|bob|carol|dave|erin|cluster)\b' "$site"/asterisk/*.conf | paste -sd' ' -)
[ -z "$published" ] ||
  fail "anybody can read the example's passwords, and place calls with them; replace each \"secret-of-\" password in $published"
all=$(addresses_in sailring-cluster/*/keepalived.conf | paste -sd, -)
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

for name; do
  address=$(addresses_in "sailring-cluster/$name/keepalived.conf")
  login=${SSH_USER:-root}@$address
  echo "== $name ($address)"
  mkdir "$stage/$name"
  cp -Rp "sailring-cluster/$name" "$stage/$name/peer"
  cp -R "$site/asterisk" "$site/resume" "$stage/$name"
  sed "s/secret-of-resume/$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')/" \
    "$site/asterisk/manager.conf" >"$stage/$name/asterisk/manager.conf"
  sed -e "/; this machine/s/192\.0\.2\.11/$address/" -e "/; all hosts/s/= [^ ]*/= $all/" \
    "$site/asterisk/pjsip.conf" >"$stage/$name/asterisk/pjsip.conf"
  cat >"$stage/$name/install.sh" <<'END'
set -eu
cd "$(dirname "$0")"
trap 'rm -rf "$PWD"' EXIT
sailring check -c peer/peer.yaml >/dev/null
install -m 640 -g asterisk asterisk/*.conf /etc/asterisk/
# A new Asterisk must restart, because its default configuration can occupy the peer's port 5060.
if [ -f /etc/sailring/peer.yaml ]; then systemctl reload-or-restart asterisk; else systemctl restart asterisk; fi
sh peer/install.sh
install -D -m 644 -t /etc/asterisk/resume resume/*.ts
install -m 644 resume/asterisk-resume.service /etc/systemd/system/
systemctl daemon-reload
systemctl enable asterisk-resume
systemctl restart asterisk-resume
END
  tar -C "$stage/$name" -cf - peer asterisk resume install.sh |
    ssh "$login" 'rm -rf sailring-deploy && mkdir -m 700 sailring-deploy && tar -C sailring-deploy -xf -'
  ssh ${SSH_USER:+-t} "$login" ${SSH_USER:+sudo} sh sailring-deploy/install.sh
done
