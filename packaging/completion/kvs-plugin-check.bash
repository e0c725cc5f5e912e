# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# Completion of kvs-plugin-check.

_kvs_plugin_check() {
    local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]}
    [ "$word" != = ] || word=
    [ "$before" != = ] || before=${COMP_WORDS[COMP_CWORD - 2]}
    COMPREPLY=()
    case $before in
        -k | --kind)
            mapfile -t COMPREPLY < <(
                compgen -W 'transport compression persistence index consensus service procedure access command' -- "$word"
            )
            return
            ;;
        -o | --only | -r | --release | -s | --set) return ;;
    esac
    case $word in
        -*)
            mapfile -t COMPREPLY < <(
                compgen -W '--kind --only --release --set --with --help --usage --version' -- "$word"
            )
            ;;
        *)
            mapfile -t COMPREPLY < <(compgen -f -X '!*.so' -- "$word"; compgen -d -S / -- "$word")
            ;;
    esac
}
complete -F _kvs_plugin_check kvs-plugin-check
