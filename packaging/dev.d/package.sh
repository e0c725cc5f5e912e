# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# Creates Debian packages of the committed sources in build/packages. With `--test`, also installs
# and uses them in a new Debian system.

# shellcheck source=packaging/dev.d/tar.sh
. packaging/dev.d/tar.sh

package_version() { sed -n 's/^project(kvs VERSION \([0-9.]*\).*/\1/p' CMakeLists.txt; }

# Fails if packaging/debian/copyright does not name the authors of all modules that are part of the
# dashboard's pages.
package_authors() { # in dashboard/
    local modules module author
    modules=$(npm ls --omit=dev --all --parseable | tail -n +2)
    for module in $modules; do
        author=$(sed -n 's/^Copyright (c) [0-9]*\(-present\)* //p' "$module/LICENSE")
        [ -n "$author" ] && grep -qF "$author" ../packaging/debian/copyright ||
            die "packaging/debian/copyright does not name the author of ${module##*/node_modules/}: '$author'"
    done
}

# Copies the committed sources and the built pages of the dashboard to a directory. It must be the
# same each time, because ccache also compares paths.
package_source() { # DIRECTORY: of kvs-VERSION
    local version
    version=$(package_version)
    rm -rf "$1"
    mkdir -p "$1"
    git archive --prefix="kvs-$version/" HEAD | tar -x -C "$1"
    (cd "$1/kvs-$version" && build_pages && [ -e dashboard/dist/index.html ]) ||
        die "the package of the dashboard needs its pages"
    (
        cd "$1/kvs-$version/dashboard" || exit
        package_authors
        rm -r node_modules
    )
}

# Like package_source, with the folder debian/ that dpkg-buildpackage needs.
package_debian_source() { # DIRECTORY: of kvs-VERSION
    local version debian date
    version=$(package_version)
    debian=$1/kvs-$version/debian
    package_source "$1"
    cp -r "$1/kvs-$version/packaging/debian" "$debian"
    date=$(git log -1 --format=%cD)
    sed "s/@VERSION@/$version/; s/@DATE@/$date/" "$debian/changelog.in" >"$debian/changelog"
    rm "$debian/changelog.in"
}

package_build() {
    local dir=$PWD/build/source out=$PWD/build/packages
    install_missing build-essential debhelper dh-python
    rm -rf "$out"
    mkdir -p "$out"
    package_debian_source "$dir"
    (
        cd "$dir"/kvs-*/ || exit
        export CCACHE_DIR=${CCACHE_DIR:-$HOME/.cache/ccache} # because debhelper sets another HOME
        dpkg-buildpackage -b -us -uc -J"$jobs_n" >"$out/build.log" 2>&1
    ) || {
        tail -n 40 "$out/build.log" >&2
        die "the packages do not build: see build/packages/build.log"
    }
    mv "$dir"/*.deb "$out"
    rm -rf "$dir"
}

# Creates a source RPM. The binary packages must be built on the target system, with its libraries.
package_source_rpm() {
    local version dir=$PWD/build/source out=$PWD/build/rpm
    version=$(package_version)
    rm -rf "$out"
    mkdir -p "$out"
    package_source "$dir"
    mkdir "$dir/SOURCES"
    tar -czf "$dir/SOURCES/kvs-$version.tar.gz" -C "$dir" "kvs-$version"
    sed "s/@VERSION@/$version/" packaging/rpm/kvs.spec >"$dir/kvs.spec"
    rpmbuild -bs --quiet --define "_topdir $dir" "$dir/kvs.spec"
    mv "$dir"/SRPMS/*.rpm "$out"
    rm -rf "$dir"
}

# Creates packages with a higher version and a changed settings file, to test upgrades.
package_next() { # TARGET
    local deb dir version
    version=$(package_version)
    mkdir -p "$1"
    for deb in build/packages/*.deb; do
        dir=$(mktemp -d)
        dpkg-deb -R "$deb" "$dir"
        sed -i -E "s/(^Version: |= )${version//./\\.}/\1$version+next/" "$dir/DEBIAN/control"
        [ ! -e "$dir/etc/kvs/standalone.yaml" ] || echo '# next' >>"$dir/etc/kvs/standalone.yaml"
        dpkg-deb --root-owner-group -Znone -b "$dir" "$1" >/dev/null
        rm -r "$dir"
    done
}

# Creates a Debian system of the same release as this machine, for whose libraries the packages
# were built. Downloads all packages that the test needs, because it has no network.
package_root() { # ROOT
    local release
    release=$(. /etc/os-release && echo "$VERSION_CODENAME")
    as_root debootstrap --variant=minbase --include=curl,sudo,systemd-sysv "$release" "$1" >"$1.log" 2>&1 ||
        die "debootstrap failed: see $1.log"
    as_root mkdir -p "$1/kvs/build/packages"
    as_root cp sdk/manual/installing.md packaging/dev.d/package_inside.sh "$1/kvs"
    as_root cp build/packages/*.deb "$1/kvs/build/packages"
    package_next build/packages/next
    as_root mv build/packages/next "$1/kvs"
    as_root tee "$1/etc/apt/apt.conf.d/test" <<<'APT::Install-Recommends "false"; APT::Get::Assume-Yes "true";' >/dev/null
    as_root tee "$1/etc/dpkg/dpkg.cfg.d/test" <<<force-unsafe-io >/dev/null
    as_root chroot "$1" sh -c 'apt-get -q update && apt-get -q install git &&
        apt-get -q install --download-only /kvs/build/packages/*.deb build-essential cmake debhelper dnsmasq haproxy procps' >"$1.log" 2>&1 ||
        die "apt-get failed: see $1.log"
}

# Boots a cluster of such systems, and then the system itself, which runs package_inside.sh.
package_test() {
    local root status=0
    install_missing debootstrap iproute2 procps systemd-container
    root=$(mktemp -d)
    chmod 755 "$root"
    package_root "$root"
    as_root bash packaging/dev.d/package_reboot.sh "$root" || die "a cluster does not come back from a power cut"
    as_root tee "$root/etc/systemd/system/test.service" >/dev/null <<'UNIT'
[Unit]
SuccessAction=exit
FailureAction=exit
[Service]
Type=oneshot
ExecStart=/bin/bash /kvs/package_inside.sh
StandardOutput=file:/kvs/said
StandardError=inherit
UNIT
    as_root systemd-nspawn --quiet --register=no --keep-unit --private-network --console=pipe --directory "$root" \
        --boot systemd.wants=test.service >"$root.log" 2>&1 || status=$?
    [ ! -e "$root/kvs/said" ] || cat "$root/kvs/said" # missing if the system did not boot
    [ $status = 0 ] || die "the packages do not work in a clean root: see $root.log"
    as_root rm -rf "$root" "$root.log"
}

verb_package() { # [--test] [--tar] | --rpm
    [[ $* =~ ^(|--rpm|--test|--tar|--tar\ --test|--test\ --tar)$ ]] || die "package takes --test, --tar or --rpm"
    if [ "${1:-}" = --rpm ]; then
        install_missing git nodejs npm rpm
        say "package: a source RPM"
        package_source_rpm
        echo "On the target system, run: rpmbuild --rebuild" build/rpm/*.src.rpm
        return
    fi
    install_for_tests # which includes the tools that package the clients
    install_missing lintian
    say "package: build"
    package_build
    lintian --fail-on error,warning build/packages/*.deb
    build_javascript
    bash packaging/dev.d/clients.sh build/packages
    [[ $* != *--tar* ]] || tar_build
    ls -sh build/packages
    if [[ $* == *--tar* && $* == *--test* ]]; then
        say "package: unpack the archive in bare systems"
        tar_test
    elif [ "${1:-}" = --test ]; then
        say "package: install in a clean root"
        package_test
    fi
}
