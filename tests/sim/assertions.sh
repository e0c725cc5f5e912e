#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# The plugin that is installed has no KVS_DASSERT, and the simulator's has those of every source; see assertions.cmake.
#
#   assertions.sh SOURCE_FOLDER INSTALLED_PLUGIN ASSERTING_PLUGIN
set -euo pipefail
folder=$1 installed=$2 asserting=$3

# Prints the messages of the assertions in a plugin, such as "R10: offset >= p->hw".
messages() {
    strings -d "$1" | { grep -E '^[RSCN][0-9]+(, [RSCN][0-9]+)*: ' || true; }
}

if [ -n "$(messages "$installed")" ]; then
    echo "$installed has assertions that are meant for tests:"
    messages "$installed"
    exit 1
fi

present=$(messages "$asserting" | tr -d ' ')
sources=$(grep -rl --include='*.c' KVS_DASSERT "$folder")
for source in $sources; do
    # A compiler may prove a condition and drop its message, so one message for each source is enough.
    wanted=$(tr -d ' \n' <"$source" | grep -oP 'KVS_DASSERT\([^,]*,"\K.*?(?=\);)' | sed 's/",/:/')
    if ! grep -qxF -e "$wanted" <<<"$present"; then
        echo "$asserting lacks the assertions of $source. If they are the first ones in that file, run cmake again."
        exit 1
    fi
done
