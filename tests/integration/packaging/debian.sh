#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Finds in seconds what would stop `packaging/dev package`: files that no package has or that are missing, symbols that
# are not listed, and fields that the lintian of this machine refuses.
#
#   debian.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
shopt -s inherit_errexit nullglob
source_dir=$1 build_dir=$2
debian=$source_dir/packaging/debian
if ! command -v lintian >/dev/null; then
    echo "skipped: there is no lintian"
    exit 77
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "debian: $*" >&2
    exit 1
}

# Installs the build in the layout of Debian.
stage() {
    "${CMAKE:-cmake}" --install "$build_dir" --prefix "$work/root/usr" >/dev/null
    mv "$work/root/usr/etc" "$work/root"
    mv "$work/root/usr/lib" "$work/multiarch"
    mkdir "$work/root/usr/lib"
    mv "$work/multiarch" "$work/root/usr/lib"
}

files_have_packages() {
    local pattern found left
    cd "$work/root"
    : >"$work/packaged"
    while read -r pattern _; do
        found=$(compgen -G "$pattern") || compgen -G "$source_dir/$pattern" >/dev/null ||
            fail "a package lists $pattern, which is not installed"
        [ -z "$found" ] || xargs -I {} find {} ! -type d <<<"$found" >>"$work/packaged"
    done < <(cat "$debian"/*.install)
    left=$(find etc usr ! -type d | grep -vxFf "$work/packaged") || return 0
    fail "no file in packaging/debian/*.install lists: $left"
}

symbols_are_listed() {
    diff <(awk '/^ / { sub(/@.*/, ""); print $1 }' "$debian/libkvs0.symbols" | sort -u) \
        <(nm -D --defined-only "$work"/root/usr/lib/*/libkvs{-client,hash}.so |
            awk 'NF == 3 { sub(/@.*/, ""); print $3 }' | sort -u) ||
        fail "packaging/debian/libkvs0.symbols differs from the libraries"
}

# Makes each package with its real fields and overrides, but without its files.
lintian_accepts_fields() {
    local name version
    version=$("$build_dir/bin/kvsd" --version | grep -om 1 '[0-9]\+\.[0-9]\+\.[0-9]\+' | head -n 1)
    cd "$work"
    cp -r "$debian" debian
    sed "s/@VERSION@/$version/; s/@DATE@/$(date -R)/" debian/changelog.in >debian/changelog
    while read -r name; do
        install -d -m 755 "$name/DEBIAN" "$name/usr/share/lintian/overrides"
        [ ! -e "debian/$name.lintian-overrides" ] ||
            cp "debian/$name.lintian-overrides" "$name/usr/share/lintian/overrides/$name"
        dpkg-gencontrol -p"$name" -P"$name" -V{shlibs,misc}:Depends=libc6 -Vpython3:Depends=python3:any \
            -Vlua:Sources='lua5.1 (= 5.1.5-9)' 2>said || fail "$(cat said)"
        dpkg-deb --root-owner-group -Zgzip -b "$name" . >/dev/null
    done < <(sed -n 's/^Package: //p' debian/control)
    lintian --check-part fields/unknown,fields/package-relations,fields/description,fields/section,fields/multi-arch \
        --fail-on error,warning ./*.deb >said 2>&1 || fail "$(cat said)"
}

stage
files_have_packages
symbols_are_listed
lintian_accepts_fields
