#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs the tests of TLS, S3 and the config client with the libraries of the container image, which may behave
# differently from those of this machine. They are downloaded from the Debian mirror of this machine.
#
#   image_libraries.sh SOURCE_DIR BUILD_DIR [TEST..]
set -euo pipefail
shopt -s inherit_errexit
source_dir=$1 build_dir=$(realpath "$2")
shift 2
[ $# -gt 0 ] || set -- http/tls.py config/{authority.sh,client.sh,fetch.sh} archive/{moody.py,s3.py}
release=$(sed -n 's/^IMAGE_RELEASE=//p' "$source_dir/packaging/dev.d/image.sh")
if ! command -v apt-get >/dev/null; then
    echo "skipped: there is no apt"
    exit 77
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Has lists of its own, and resolves dependencies as for an empty machine.
release_apt() {
    apt-get -qy -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$work/lists" \
        -o Dir::State::status=/dev/null -o Dir::Cache="$work/cache" -o Dir::Cache::archives="$work/debs" \
        -o APT::Sandbox::User="$(id -un)" -o Debug::NoLocking=1 "$@" >/dev/null
}

download() {
    local mirror deb
    # shellcheck disable=SC2016
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' | sed -n 1p)
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main" >"$work/sources.list"
    mkdir -p "$work"/{lists/partial,debs/partial,cache}
    release_apt update
    release_apt install --download-only --no-install-recommends libcurl3t64-gnutls libmicrohttpd12t64
    for deb in "$work"/debs/*.deb; do dpkg-deb -x "$deb" "$work/root"; done
}

# Like the build, but its programs start through the loader of that release. It is in bin, because kvsd looks for
# its plugins beside the running program.
imitate_build() {
    local libraries name
    libraries=$(dirname "$(find "$work/root" -name libc.so.6)")
    mkdir -p "$work/build/bin"
    ln -s "$build_dir"/{lib,tests} "$work/build"
    cp "$libraries"/ld-linux*.so.* "$work/build/bin/loader"
    for name in kvsd kvsctl kvs-plugin-check; do
        printf '#!/bin/sh\nexec "%s" --library-path "%s" "%s" "$@"\n' "$work/build/bin/loader" "$libraries" \
            "$build_dir/bin/$name" >"$work/build/bin/$name"
        chmod +x "$work/build/bin/$name"
    done
}

download
imitate_build
for test; do
    run=(bash)
    [[ $test != *.py ]] || run=(python3 -B)
    echo "== $test on $release"
    "${run[@]}" "$source_dir/tests/integration/$test" "$source_dir" "$work/build"
done
