#!/bin/sh
# Starts $PROGRAM with limits like those of deploy/midge.service. $PROGRAM can write only to the directory $WRITABLE,
# and to temporary directories of its own. The program $LIMIT adds the limits on system calls.
# The comments below name the settings of the unit that the next lines imitate.
set -eu
[ "${1-}" = inside ] || exec unshare --mount "$0" inside "$@"
shift

mount -t tmpfs tmpfs /usr/local/bin
cp "$PROGRAM" /usr/local/bin/midge
cp "$LIMIT" /usr/local/bin/limit

# RuntimeDirectory, StateDirectory, PrivateTmp
mount -t tmpfs tmpfs /run
mkdir /run/midge
mount --bind "$WRITABLE" /run/midge
for place in /tmp /var/tmp; do mount -t tmpfs -o mode=1777 tmpfs $place; done
mkdir -p "$WRITABLE"
mount --bind /run/midge "$WRITABLE"

# ProtectHome
for place in /home /root; do mount -t tmpfs -o mode=000 tmpfs $place; done

# DevicePolicy, ProtectClock, ProtectKernelLogs
mount -t tmpfs -o mode=755 tmpfs /dev
while read -r name minor; do mknod -m 666 "/dev/$name" c 1 "$minor"; done <<DEVICES
null 3
zero 5
full 7
random 8
urandom 9
DEVICES

# ProtectSystem, ProtectKernelTunables, ProtectControlGroups
for place in / /dev /run /sys /usr/local/bin; do mount -o remount,bind,ro $place; done

# ProtectProc
mount -t proc -o hidepid=invisible proc /proc

# User, UMask, CapabilityBoundingSet, AmbientCapabilities, NoNewPrivileges
umask 077
cd /
exec setpriv --reuid=54321 --regid=54321 --clear-groups --bounding-set=-all --inh-caps=-all --ambient-caps=-all \
    --no-new-privs /usr/local/bin/limit /usr/local/bin/midge "$@"
