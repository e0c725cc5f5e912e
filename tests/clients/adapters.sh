# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2034,SC2154
#
# How to start the adapter of each client:
#
#   source_dir=$1 build_dir=$2
#   . "$source_dir/tests/clients/adapters.sh"
#   for name in "${clients[@]}"; do if adapter_of "$name"; then "${adapter[@]}"; else echo "$why"; fi; done
here=$source_dir/tests/clients
clients=(c cxx python asyncio javascript fetch java)
export PYTHONPATH=$source_dir/sdk/python${KVS_PYDANTIC:+:$KVS_PYDANTIC} PYTHONDONTWRITEBYTECODE=1

# Sets `adapter`, and `suite` to options of suite.py. Returns 1 if something is not installed; `why` says what.
adapter_of() { # NAME
    # Only the library for C makes idempotency keys for whole batches. It has no close(), and only it and Python can fork.
    # Its adapter makes the calls of `together` in turn.
    suite=(--without 'keys of batches') why=''
    case $1 in
        c) adapter=("$build_dir/tests/clients_adapter") suite=(--without close --without null --without concurrency) ;;
        cxx) adapter=("$build_dir/tests/clients_adapter_cxx") suite=(--without close --without null --without concurrency) ;;
        python) adapter=(python3 "$here/adapter.py") ;;
        asyncio) adapter=(python3 "$here/adapter.py" --asyncio) ;;
        javascript) adapter=(node "$here/adapter.js") suite+=(--without fork) ;;
        fetch) adapter=(node "$here/adapter.js" --fetch) suite+=(--without fork --without sockets --without contexts) ;;
        java) # in a locale that has digits of its own
            adapter=(java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Duser.language=ar -Duser.country=EG
                -cp "$build_dir/java/kvs-client.jar:$build_dir/java" Adapter)
            suite+=(--without fork)
            ;;
        *) why="there is no client '$1'" ;;
    esac
    [ "$1" = cxx ] || suite+=(--without deadlines)
    if [ "${adapter[0]}" = node ] && [ ! -e "$source_dir/sdk/javascript/dist/index.js" ]; then
        why="sdk/javascript is not built: (cd sdk/javascript && npm ci && npm run build)"
    fi
    if [ "$1" = cxx ] && [ ! -e "${adapter[0]}" ]; then
        why="there was no compiler for C++ when this was built"
    fi
    if [ "$1" = java ] && [ ! -e "$build_dir/java/Adapter.class" ]; then
        why="javac or Jackson was not installed when this was built"
    fi
    [ -z "$why" ]
}
