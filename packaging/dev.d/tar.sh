# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# Turns the Debian packages in build/packages into one archive that needs only glibc, and runs wherever it is unpacked.

TAR_PACKAGES=(kvs-server kvs-access kvs-redis kvs-tools kvs-dashboard libkvs0)
TAR_TESTED_ON=(bookworm trixie)

tar_name() { echo "kvs-$(package_version)-linux-$(uname -m)"; }

tar_programs() { find "$1/bin" "$1/lib" -type f \( -path '*/bin/*' -o -name '*.so*' \); } # FOLDER

# dpkg knows some files below /lib, and others below /usr/lib.
package_of() { # FILE
    local file
    file=$(realpath "$1")
    { dpkg-query -S "$file" 2>/dev/null || dpkg-query -S "${file#/usr}"; } | cut -d : -f 1
}

# Adds the libraries that the programs need, with their licenses.
tar_libraries() { # FOLDER LIBRARY_FOLDER
    local name path package
    tar_programs "$1" | LD_LIBRARY_PATH=$2 xargs -d '\n' ldd | awk '$2 == "=>" { print $1, $3 }' | sort -u >"$1.libraries"
    while read -r name path; do
        [ -z "$(find "$1/lib" -name "$name")" ] || continue
        [ -e "$path" ] || die "the programs need $name, which is not installed"
        package=$(package_of "$path")
        [ "$package" != libc6 ] || continue
        cp -L "$path" "$2/$name"
        cp -L "/usr/share/doc/$package/copyright" "$1/licenses/$package"
        dpkg-query -W -f '${Package}: ${source:Package} ${source:Version}\n' "$package" >>"$1/licenses/SOURCES"
    done <"$1.libraries"
    sort -u -o "$1/licenses/SOURCES" "$1/licenses/SOURCES"
    cp -rL /usr/share/common-licenses "$1/licenses/common" # Debian's files refer to them
}

tar_build() {
    local work top libraries package program glibc
    install_missing patchelf
    work=$(mktemp -d)
    top=$work/$(tar_name)
    for package in "${TAR_PACKAGES[@]}"; do
        dpkg-deb -x build/packages/"$package"_*.deb "$work/root"
    done
    mv "$work/root/usr" "$top"
    mv "$work/root/etc/kvs" "$top/etc"
    mkdir "$top/licenses"
    mv "$top/share/doc/kvs-server/copyright" "$top/licenses/kvs"
    rm -r "$top"/lib/{systemd,sysusers.d} "$top/share/lintian"
    libraries=$(echo "$top"/lib/*-linux-*)
    tar_libraries "$top" "$libraries"
    tar_programs "$top" | while read -r program; do
        patchelf --set-rpath "\$ORIGIN:\$ORIGIN/$(realpath --relative-to "${program%/*}" "$libraries")" "$program"
    done
    glibc=$(tar_programs "$top" | xargs -d '\n' objdump -p | grep -o 'GLIBC_[0-9.]\+' | sort -V | tail -n 1)
    cp -r packaging/tar/{start,etc,kvs.service} "$top"
    sed "s/@VERSION@/$(package_version)/; s/@GLIBC@/${glibc#GLIBC_}/" packaging/tar/README >"$top/README"
    tar -czf "build/packages/$(tar_name).tar.gz" -C "$work" --owner=0 --group=0 --sort=name "$(tar_name)"
    rm -r "$work"
}

# Tries the archive in minimal Debian systems, which are kept for the next time.
tar_test() {
    local release root
    install_missing debootstrap curl jq redis-tools
    for release in "${TAR_TESTED_ON[@]}"; do
        root=$PWD/build/bare-$release
        if [ ! -e "$root/.complete" ]; then
            as_root rm -rf "$root"
            as_root debootstrap --variant=minbase "$release" "$root" >"$root.log" 2>&1 ||
                die "debootstrap failed: see $root.log"
            as_root touch "$root/.complete"
        fi
        as_root unshare --mount bash packaging/tar/test.sh "build/packages/$(tar_name).tar.gz" "$root" ||
            die "the archive does not work on Debian $release"
    done
}
