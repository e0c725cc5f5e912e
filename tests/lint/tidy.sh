#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Style rules that a program can check. Prints file:line: rule; exits 1 if any is broken.
set -euo pipefail
cd "$(dirname "$0")/../.."

broken=0
complain() {
    echo "$1" >&2
    broken=1
}

mapfile -t sources < <(git ls-files '*.c' '*.h')
mapfile -t outer < <(git ls-files 'plugins/*.[ch]' 'sdk/*.[ch]')
mapfile -t services < <(git ls-files 'plugins/service/*.c')
mapfile -t product < <(git ls-files 'core/*.[ch]' 'plugins/*.[ch]' 'sdk/*.[ch]')

# Every file begins with its license, and no line is longer than 100 columns.
while IFS= read -r hit; do complain "$hit"; done < <(
    awk 'FNR == 1 && !/SPDX-License-Identifier: MIT/ { print FILENAME ":1: no SPDX line" }
        length($0) > 100 { print FILENAME ":" FNR ": more than 100 columns" }' "${sources[@]}"
)

# Comments are /* */; // is for local debugging.
while IFS= read -r hit; do complain "$hit: use /* */ for comments"; done < <(
    grep -nE '(^|[^:"])//' "${sources[@]}" | grep -vE '"[^"]*//[^"]*"|/\*.*//|\*.*//' | cut -d: -f1,2
)

# Layers: the core does not depend on plugins, and plugins and the SDK do not depend on the core.
while IFS= read -r hit; do complain "$hit: plugins and sdk must not include core"; done < <(
    grep -nE '#include "(\.\./)*core/' "${outer[@]}" /dev/null |
        cut -d: -f1,2
)
python3 -B tests/lint/layers.py || broken=1

# Layers within a folder: each subfolder only includes the ones after it in this list. The shared files of the
# storage service include none of them.
while read -r folder rooms; do
    above=none
    for room in $rooms; do
        files=("$folder/$room"/*.[ch])
        [ "$room" != . ] || files=("$folder"/{service,map,answer}.h "$folder"/{map,answer}.c)
        while IFS= read -r hit; do complain "$hit: a folder must not include one above it"; done < <(
            grep -nE "#include \"($above)/" "${files[@]}" | cut -d: -f1,2
        )
        above+="|$room"
    done
done <<'ROOMS'
core host api access conf sched obs base
plugins/service/storage api reach node replica engine . memory
plugins/service/storage/engine recovery features operations log items layout
plugins/transport/resp session server waiting storage conn
ROOMS

# Folders that only include their own files, public headers, the faults of YAML, and the list of a table's members.
for room in plugins/service/config/model plugins/service/metadata/machine; do
    while IFS=: read -r file line name; do
        [ -e "$room/$name" ] || complain "$file:$line: this folder must not include files outside of it"
    done < <(grep -noE '#include "[^"]*"' "$room"/*.[ch] | grep -v -e '"kvs/' -e '"yaml/' -e '"table_[a-z]*\.h"' | sed 's/#include "\(.*\)"/\1/')
done

# A service gets time, random numbers, sockets and files from the host.
while IFS= read -r hit; do complain "$hit: a service must not call this: use the host table"; done < <(
    grep -nE '\b(time|clock_gettime|gettimeofday|random|rand|socket|open|fopen|pthread_create|usleep|sleep)\(' \
        "${services[@]}" /dev/null | grep -vE '(->|\.|_)(random|open|time|socket)\(' |
        grep -vE '^[^:]*:[0-9]*: \*|/\*' | cut -d: -f1,2
)

# Unbounded or unsafe calls.
while IFS= read -r hit; do complain "$hit: unsafe call"; done < <(
    grep -nE '\b(strcpy|strcat|sprintf|gets|alloca|system|strtok)\(' "${product[@]}" | cut -d: -f1,2
)

# Unfinished work has an issue number or is removed.
while IFS= read -r hit; do complain "$hit: unfinished"; done < <(
    grep -nE '\b(TODO|FIXME|XXX|HACK)\b' "${sources[@]}" | cut -d: -f1,2
)

# Codes of problems are part of the API: kvs/method.h lists them all.
words=$(sed -n '/^\/\* Code words/,/\*\//p' sdk/include/kvs/method.h | grep -oE '[a-z]+(_[a-z]+)*')
while IFS= read -r word; do
    grep -qx "$word" <<<"$words" || complain "sdk/include/kvs/method.h: no code word '$word'"
done < <(
    git ls-files 'core/*.c' 'plugins/*.c' 'sdk/support/*.c' | xargs cat | tr '\n' ' ' |
        grep -oE '\.code = [^,}]*|(_problem|REFUSE)\([^;"]*, *[45][0-9][0-9], *"[a-z_]+"' |
        grep -oE '"[a-z_]+"' | tr -d '"' | sort -u
)

# The folders that guards.txt names exist.
while read -r folder; do
    [ -d "$folder" ] || complain "tests/guards.txt: there is no folder $folder"
done < <(awk '!/^#/ && NF { print $1; for (i = 2; i <= NF; i++) print "tests/" $i }' tests/guards.txt | sort -u)

# Each folder of tests guards something, except those that only test the tools of other tests.
while read -r folder; do
    grep -qE "^[^#].* $folder( |\$)" tests/guards.txt || complain "tests/guards.txt: no row names $folder"
done < <(git ls-files 'tests/*/*.cmake' | sed -E 's,^tests/(((unit|integration)/)?[^/]+).*,\1,' | sort -u |
    grep -vxE 'bench|lib|unit/lib')

# The version is the same everywhere.
version=$(sed -n 's/^project(kvs VERSION \([0-9.]*\).*/\1/p' CMakeLists.txt)
for line in "version: $version" "appVersion: $version"; do
    grep -qx "$line" deploy/helm/kvs/Chart.yaml || complain "deploy/helm/kvs/Chart.yaml: not '$line'"
done

grep -qx "  image: &image kvs:$version" deploy/compose.yaml || complain "deploy/compose.yaml: not $version"
grep -qx "  \"version\": \"$version\"," sdk/javascript/package.json || complain "sdk/javascript/package.json: not $version"
grep -qx "version = \"$version\"" sdk/python/pyproject.toml || complain "sdk/python/pyproject.toml: not $version"

# In CI a skipped test fails, and some tests mount disks or make namespaces, which a plain container forbids.
grep -q 'options: --privileged' .github/workflows/test.yml ||
    complain ".github/workflows/test.yml: its container needs 'options: --privileged'"

exit $broken
