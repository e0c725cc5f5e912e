#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# With stand-ins for their tools: the deployment scripts stop at whichever step fails, and packaging/dev waits for apt.
#
#   failures.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "failures: $*" >&2
    cat "$work/told" >&2
    exit 1
}

# Records its call, and fails if that is the FAILING-th. The cluster and the repository never exist.
cat >"$work/stand-in" <<'SH'
#!/bin/sh
case "$*" in
    'get cluster '* | 'ecr describe-repositories'*) exit 1 ;;
    *' -' | *--password-stdin*) cat >>"$WORK/input" ;;
esac
echo "${0##*/} $*" >>"$WORK/told"
[ "$(wc -l <"$WORK/told")" != "$FAILING" ]
SH
cat >"$work/locked-apt" <<'SH'
#!/bin/sh
echo "$*" >>"$WORK/told"
[ "$(wc -l <"$WORK/told")" != 1 ] || { echo 'E: Could not get lock /var/lib/apt/lists/lock' >&2 && exit 100; }
SH
chmod +x "$work/stand-in" "$work/locked-apt"
mkdir "$work/bin"
touch "$work/kvs-0.tar"
for name in kind eksctl aws kubectl skopeo helm; do ln -s ../stand-in "$work/bin/$name"; done
ln -s ../locked-apt "$work/bin/apt-get"
export WORK=$work IMAGE=$work/kvs-0.tar PATH=$work/bin:$PATH REGION=eu-central-1 ARCHIVE=s3://backups/shop

up() { # SCRIPT FAILING
    : >"$work/told"
    FAILING=$2 bash "$source_dir/deploy/scripts/$1" up >/dev/null
}

for script in kind.sh eks.sh; do
    up $script 0 || fail "$script fails"
    for step in $(seq "$(wc -l <"$work/told")"); do
        ! up $script "$step" || fail "$script succeeds although its step $step has failed"
        [ "$(wc -l <"$work/told")" = "$step" ] || fail "$script continues after its step $step has failed"
    done
done
grep -q 'enable-network-policy-controller: "true"' "$work/input" || fail "eks.sh leaves network policies off"

: >"$work/told"
# shellcheck source=packaging/dev.d/common.sh
. "$source_dir/packaging/dev.d/common.sh"
as_root() { "$@"; }
apt_get update 2>/dev/null || fail "packaging/dev does not wait for the lock of apt"
