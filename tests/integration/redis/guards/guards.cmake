# SPDX-License-Identifier: MIT
# Rights and the limit of memory, for each command of Redis; see README.md.
if(TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest)
  kvs_scripts(rights.py)
  kvs_scripts(limit.py)
  if(NOT KVS_SANITIZE) # it measures the allocator
    kvs_scripts(full.py ARGS MSET SORT FCALL LTRIM ZREMRANGEBYRANK ZPOPMIN)
    add_test(NAME guards_full_all
      COMMAND ${KVS_PYTHON} -B ${KVS_AREA_DIR}/full.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
    set_tests_properties(guards_full_all PROPERTIES LABELS "integration;long" TIMEOUT 3600 SKIP_RETURN_CODE 77)
  endif()
endif()
