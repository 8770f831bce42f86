#!/bin/sh
# The first process of a host. It runs in new mount and PID namespaces, in the folder that is the host's disk.
set -eu
for path in etc var/lib var/spool; do mount --bind "$path" "/$path"; done
mount --bind bin /usr/local/sbin
mount -t tmpfs none /run
mkdir /run/pbx
# Asterisk runs by chroot, and shares its configuration and spool folder with the host.
mount --bind "$ASTERISK_ROOT" /run/pbx
for path in etc var/lib/asterisk var/log var/spool; do mount --bind "$path" "/run/pbx/$path"; done
mount -t tmpfs none /run/pbx/run
install -d -o asterisk /run/pbx/run/asterisk
mount --rbind /dev /run/pbx/dev

# The old /proc still shows the process ID that the workstation needs to log in.
read -r pid _ </proc/self/stat
mount -t proc proc /proc
for unit in $(ls etc/enabled); do systemctl start "$unit"; done
mkfifo /run/reboot
echo "$pid" >pid

read -r _ </run/reboot
rm pid
# This is the order that the After= line of sailring.service gives.
for unit in sailring keepalived asterisk; do systemctl stop $unit; done
