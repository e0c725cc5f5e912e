#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The image works when only its data is writable: every settings file is accepted, every plugin can be
# loaded, a server keeps an item across a restart, and the config server has git.
#
#   test.sh ROOT_DIR
set -euo pipefail
shopt -s inherit_errexit
root=$1
here=$(dirname "$0")
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null || true; wait; rm -rf "$work"' EXIT

fail() {
    echo "image: $*" >&2
    [ ! -s "$work/log" ] || tail -n 20 "$work/log" >&2
    exit 1
}

inside() { "$here/enter.sh" "$root" "$work/data:/var/lib/kvs" -- "$@"; }

serve() {
    "$here/enter.sh" "$root" "$work/data:/var/lib/kvs" -- kvsd -c /etc/kvs/standalone.yaml \
        --set 'plugins.transport.rest.listen=[127.0.0.1:0, "127.0.0.1:0/dashboard"]' 2>"$work/log" &
    server=$!
    for _ in $(seq 300); do
        if [ -s "$work/data/data/endpoints.json" ]; then
            url=$(jq -r '.endpoints.rest[0]' "$work/data/data/endpoints.json")
            pages=$(jq -r .services.dashboard "$work/data/data/endpoints.json")
            ! curl -sf -o /dev/null "$url/readyz" || return 0
        fi
        kill -0 $server 2>/dev/null || fail "the server ended"
        sleep 0.1
    done
    fail "the server is not ready"
}

end() {
    kill "$server" && wait "$server" || fail "the server did not shut down cleanly"
    server=
}

install -d -m 0755 -o 65532 -g 65532 "$work/data"
chmod 711 "$work"
! inside touch /etc/x 2>/dev/null || fail "the root can be written"
[ "$(inside id -u)" = 65532 ] || fail "it runs as root"
inside kvsd --list-plugins >"$work/plugins" || fail "a plugin does not load: $(cat "$work/plugins")"
for file in "$root"/etc/kvs/*.yaml; do
    inside kvsd --check "${file#"$root"}" >/dev/null || fail "${file#"$root"} is refused"
done
grep -q 'Failed to connect' <(inside git ls-remote https://127.0.0.1:1/x 2>&1) || fail "git does not support https"
grep -q 'Connection refused' <(inside git ls-remote ssh://127.0.0.1:1/x 2>&1) || fail "git does not support ssh"
serve
inside kvsctl --endpoint "$url" tables create notes >/dev/null
inside kvsctl --endpoint "$url" items put notes first hello >/dev/null
end
serve
[ "$(inside kvsctl --endpoint "$url" items get notes first)" = hello ] || fail "the item is lost"
grep -q /assets/ <(curl -s "$pages") || fail "the dashboard has no pages"
end
echo "image: runs read-only and not as root; $(wc -l <"$work/plugins") plugins"
