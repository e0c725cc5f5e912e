# SPDX-License-Identifier: MIT
# The JSON commands; conftest.py describes these tests.
if(TARGET command-json AND TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest)
  kvs_pytest(cases test_replies.py test_items.py test_import.py LABELS short)
  kvs_pytest(compare_long test_compare.py ALONE LABELS long TIMEOUT 900)
endif()
