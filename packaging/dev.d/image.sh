# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# Creates the container image from the packages of the committed sources: build/image/kvs-VERSION.tar, which docker,
# podman and kind can load.

# shellcheck source=packaging/dev.d/package.sh
. packaging/dev.d/package.sh

IMAGE_RELEASE=trixie

# Creates the files of the image. Packages only work with the libraries of the release on which they were built, so this
# runs in a Debian system of the image's release, which is kept for the next time.
image_files() { # TARGET
    local system=build/$IMAGE_RELEASE source=build/source log=build/image.log
    if [ ! -e $system/.complete ]; then
        as_root rm -rf $system
        as_root debootstrap --variant=buildd --include=ccache $IMAGE_RELEASE $system >$log 2>&1 ||
            die "debootstrap failed: see $log"
        as_root touch $system/.complete
    fi
    package_debian_source "$PWD/$source"
    as_root rm -rf $system/kvs
    as_root mv $source $system/kvs
    # The training of the programs needs /proc.
    as_root unshare --root=$system --mount-proc env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive \
        CCACHE_DIR=/var/cache/ccache DEB_BUILD_OPTIONS="${DEB_BUILD_OPTIONS:-}" \
        sh -ec 'cd /kvs/kvs-*
            apt-get -q update
            apt-get -qy --no-install-recommends build-dep .
            dpkg-buildpackage -b -us -uc -J"$1"
            bash deploy/image/root.sh /kvs /kvs/root' - "$jobs_n" >$log 2>&1 || {
        tail -n 40 $log >&2
        die "the files of the image do not build: see $log"
    }
    as_root mv $system/kvs/root "$1"
    as_root rm -rf $system/kvs
}

# Does nothing if the image of the last commit that affects it exists already.
image_build() {
    local version dir=build/image storage commit
    commit=$(git log -1 --format=%H -- CMakeLists.txt core dashboard deploy/image etc packaging plugins sdk tests/training \
        ':!packaging/dev*')
    [ "$(cat $dir/commit 2>/dev/null)" != "$commit" ] || return 0
    install_missing buildah curl debootstrap git jq nodejs npm
    say "image: build on Debian $IMAGE_RELEASE, some minutes the first time"
    version=$(package_version)
    storage=(--storage-driver vfs --root "$PWD/$dir/storage" --runroot "$PWD/$dir/run")
    as_root rm -rf "$dir"
    mkdir -p "$dir"
    image_files "$dir/root"
    as_root tar -c -C "$dir/root" --sort=name --mtime="@$(git log -1 --format=%ct)" . >"$dir/root.tar"
    as_root buildah "${storage[@]}" bud --quiet --isolation chroot --timestamp "$(git log -1 --format=%ct)" \
        --tag "kvs:$version" --file deploy/image/Containerfile "$dir" >/dev/null
    as_root buildah "${storage[@]}" push --quiet "kvs:$version" "docker-archive:$dir/kvs-$version.tar:kvs:$version"
    as_root rm -rf "$dir"/{storage,run,root.tar}
    echo "$commit" >$dir/commit
    ls -sh "$dir/kvs-$version.tar"
}

verb_image() { # [--test]
    image_build
    if [ "${1:-}" = --test ]; then
        say "image: run it"
        as_root bash deploy/image/test.sh build/image/root
    fi
}
