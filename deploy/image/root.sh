#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Creates the files of the container image: our packages and their run-time dependencies, without a package manager.
# apt resolves dependencies as for an empty machine with this release; maintainer scripts do not run.
#
#   root.sh PACKAGES_DIR ROOT_DIR
set -euo pipefail
shopt -s inherit_errexit

KVS_UID=65532
# Dependencies of git, ssh and ca-certificates that are only needed for installation or writing.
LEFT_OUT='^(adduser|debconf|debianutils|dpkg|git-man|libaudit.*|libcap-ng0|libdb5.*|liberror-perl|libpam.*|libperl.*'
LEFT_OUT+='|libsemanage.*|libsepol.*|openssl|passwd|perl.*|systemd.*|tar)$'

packages=$(realpath "$1")
root=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

download() {
    mkdir -p "$work/debs/partial"
    : >"$work/status"
    cp "$packages"/{kvs-{server,access,redis,tools,dashboard,example-shop},libkvs0}_*.deb "$work/debs"
    apt-get install -q -y --no-install-recommends --download-only -o "Dir::State::status=$work/status" \
        -o "Dir::Cache::archives=$work/debs" -o APT::Sandbox::User=root \
        "$work"/debs/*.deb busybox ca-certificates git openssh-client systemd-standalone-sysusers >"$work/log" 2>&1 ||
        { cat "$work/log" >&2 && exit 1; }
}

# Records each package where scanners look for it.
unpack() {
    local deb name
    mkdir -p "$root"/{etc,var/lib/dpkg/status.d}
    for name in bin sbin lib lib64; do # packages put everything below /usr
        mkdir -p "$root/usr/$name"
        ln -s "usr/$name" "$root/$name"
    done
    cp /usr/lib/os-release "$root/etc/os-release"
    for deb in "$work"/debs/*.deb; do
        name=$(dpkg-deb -f "$deb" Package)
        if ! [[ $name =~ $LEFT_OUT ]]; then
            dpkg-deb --fsys-tarfile "$deb" | tar -x -C "$root" --keep-directory-symlink
            dpkg-deb -f "$deb" >"$root/var/lib/dpkg/status.d/$name"
        fi
    done
}

# Keeps the licenses, and the parts of git needed to fetch.
trim() {
    rm -f "$root"/usr/lib/git-core/{git-{daemon,http-backend,http-fetch,http-push,imap-send,sh-i18n--envsubst,shell},scalar} \
        "$root"/usr/bin/{git-shell,scalar}
    find "$root/usr/share/doc" ! -type d ! -name copyright -delete
    find "$root/usr/share/doc" -type d -empty -delete
    rm -rf "$root"/usr/share/{bash-completion,bug,fish,git-core,info,lintian,locale,man,perl5,zsh} \
        "$root"/usr/lib/{sysusers.d,systemd} "$root/usr/share/kvs/examples"
    # kvsctl import needs the module for UTF-16.
    find "$root"/usr/lib/*-linux-gnu/gconv -mindepth 1 ! -name UTF-16.so ! -name gconv-modules -delete
}

settle() {
    cat "$root"/usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
    chroot "$root" /bin/busybox --install -s /bin
    printf 'root:x:0:0:root:/:/bin/sh\nkvs:x:%d:%d:kvs:/var/lib/kvs:/bin/sh\n' $KVS_UID $KVS_UID >"$root/etc/passwd"
    printf 'root:x:0:\nkvs:x:%d:\n' $KVS_UID >"$root/etc/group"
    echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
    mkdir -p "$root"/{proc,sys,dev,run,tmp,var/lib/kvs}
    chmod 1777 "$root/tmp"
    chown $KVS_UID:$KVS_UID "$root/var/lib/kvs"
}

rm -rf "$root"
mkdir -p "$root"
download
unpack
trim
settle
