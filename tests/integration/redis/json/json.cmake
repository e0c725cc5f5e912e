# SPDX-License-Identifier: MIT
# The JSON commands; conftest.py describes these tests.
if(TARGET command-json AND TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest)
  kvs_pytest(drafts test_drafts.py test_names.py LABELS short)
  kvs_pytest(cases test_replies.py test_paths.py test_items.py test_import.py LABELS short)
  kvs_pytest(failovers_long test_compare.py::test_failovers_and_a_split ALONE LABELS long TIMEOUT 900)
  if(DEFINED ENV{JSON_MODULE}) # neither Debian nor conda-forge has it
    kvs_pytest(compare_long test_compare.py ALONE LABELS long TIMEOUT 900 ARGS --module=$ENV{JSON_MODULE})
  else()
    message(STATUS "The comparison with valkey-json will not run: JSON_MODULE does not name its libjson.so")
  endif()
endif()
