# SPDX-License-Identifier: MIT
#
# Reads the output of ctest, and prints the failed tests if each has only run out of time: ctest or one of its own waits
# has ended it. Prints nothing if any has another failure, or a report of a sanitizer.

/^ *[0-9]+\/[0-9]+ Test +#[0-9]+: / {
    name = $4
    if (/ Passed | \.*\*\*\*Skipped /) name = ""
    else is_late[name] = /\*\*\*Timeout /
    next
}
name == "" { next }
/^(E +)?(AssertionError: timeout: |TimeoutError|subprocess\.TimeoutExpired)/ { is_late[name] = 1 }
/^(timeout: |[a-z_0-9]+\.(py|sh):[0-9 <:-]* timeout (after|while waiting) )/ { is_late[name] = 1 }
/Sanitizer|runtime error: / { is_wrong = 1 }
/^(FAILED|ERROR) [^ ]+::/ && ++cases[name] > 1 { is_wrong = 1 } # of pytest

END {
    for (name in is_late) is_wrong = is_wrong || !is_late[name]
    for (name in is_late) if (!is_wrong) print name
}
