# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# page.sh for pages that start servers on fixed ports: restarts the test in a network of its own.
if [ -z "${own_network:-}" ]; then
    unshare --map-root-user --net true 2>/dev/null || {
        echo "skipped: no network namespaces here"
        exit 77
    }
    own_network=1 exec unshare --map-root-user --net "$0" "$@"
fi
# shellcheck source=tests/integration/manual/page.sh
. "$source_dir/tests/integration/manual/page.sh"
trap 'jobs -p | xargs -r kill -KILL || true; cleanup' EXIT
ip link set lo up
