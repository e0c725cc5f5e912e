# SPDX-License-Identifier: MIT
# The manual, sdk/manual: its commands work, and its reference pages are current.
kvs_scripts(pages.sh composing.sh tutorial.sh from_git.sh reference.py links.py advice.py npm_name.py)
kvs_pytest(programs test_programs.py test_contention.py)
if(NOT KVS_SANITIZE AND NOT KVS_COVERAGE) # they link our libraries without those flags
  kvs_scripts(plugin.sh hashing.sh)
endif()
