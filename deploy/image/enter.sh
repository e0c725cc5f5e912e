#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs a program in the files of the image like a container engine: not as root, and only mounted folders are
# writable. Requires root. The process id stays the same, so signals reach the program.
#
#   enter.sh ROOT_DIR [SOURCE:TARGET].. -- PROGRAM [ARGUMENTS]
set -euo pipefail
shopt -s inherit_errexit

if [ "$1" != --inside ]; then
    exec unshare --mount "$0" --inside "$@"
fi
root=$(realpath "$2")
shift 2
mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
mount --bind /dev "$root/dev"
mount -t tmpfs -o mode=1777 tmpfs "$root/run"
while [ "$1" != -- ]; do
    target=$root${1#*:}
    if [ -d "${1%%:*}" ]; then
        mkdir -p "$target"
    else
        mkdir -p "$(dirname "$target")"
        touch "$target"
    fi
    mount --bind "${1%%:*}" "$target"
    shift
done
shift
mount -o remount,bind,ro "$root"
exec setpriv --no-new-privs chroot --userspec=65532:65532 "$root" \
    /bin/env -i PATH=/usr/bin:/bin KVS_DATA_DIR=/var/lib/kvs/data "$@"
