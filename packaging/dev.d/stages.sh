# SPDX-License-Identifier: MIT
# shellcheck shell=bash
#
# Measures the stages of a verb. The table is printed at the end, or appended to the file $KVS_STAGES.

stage_name='' stage_rows=''

# The processor time of all programs that this script has waited for.
processor_seconds() { awk -v hz="$(getconf CLK_TCK)" '{ print int(($16 + $17) / hz) }' "/proc/$$/stat"; }

stage_end() {
    [ -n "$stage_name" ] || return 0
    stage_rows+=$(printf '%7d s %7d s  %s' $((SECONDS - stage_began)) $(($(processor_seconds) - stage_used)) \
        "$stage_name")$'\n'
    stage_name=''
}

stage() { # NAME [REMARK]: ends the current stage, and begins another
    stage_end
    stage_name=$1 stage_began=$SECONDS stage_used=$(processor_seconds)
    say "$1${2:+; $2}"
}

say_stages() { # the rows are on standard input
    say "the stages"
    printf '%9s %9s\n' time processor
    cat
}

stages_end() {
    stage_end
    if [ -n "${KVS_STAGES:-}" ]; then
        printf %s "$stage_rows" >>"$KVS_STAGES"
    elif [ -n "$stage_rows" ]; then
        printf %s "$stage_rows" | say_stages
    fi
    stage_rows=''
}
