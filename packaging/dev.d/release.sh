# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# Builds everything that is published of the committed sources into build/release, with checksums.

# shellcheck source=packaging/dev.d/image.sh
. packaging/dev.d/image.sh

verb_release() { # [TAG]
    local out=build/release
    [ "${1:-v$(package_version)}" = "v$(package_version)" ] ||
        die "the tag is $1, but CMakeLists.txt has the version $(package_version)"
    verb_package --tar
    image_build
    rm -rf $out
    mkdir -p $out
    cp build/packages/*.{deb,tar.gz,whl,tgz,jar} $out
    gzip <"build/image/kvs-$(package_version).tar" >"$out/kvs-$(package_version)-image.tar.gz"
    (cd $out && sha256sum -- *) >$out.sums
    mv $out.sums $out/SHA256SUMS
    ls -sh $out
}
