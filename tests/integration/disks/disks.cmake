# SPDX-License-Identifier: MIT
# Disks that lose or change what was synced, and clocks that are wrong.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest)
  kvs_scripts(fullest.py losses.py merges.py procedures.py salvage.py clocks.py placement.py idle.py splits.py TIMEOUT 600)
  if(NOT KVS_SANITIZE) # it measures the allocator
    kvs_scripts(restart_memory.py TIMEOUT 600)
  endif()
  foreach(situation alone leader follower leader_stopped follower_stopped stopped_last)
    set(matrix ${KVS_PYTHON} -B ${KVS_AREA_DIR}/matrix.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${situation})
    add_test(NAME disks_matrix_${situation} COMMAND ${matrix})
    set_tests_properties(disks_matrix_${situation} PROPERTIES LABELS "integration;long" TIMEOUT 3600)
    if(situation MATCHES "^(alone|leader|stopped_last)$")
      add_test(NAME disks_sample_${situation} COMMAND ${matrix} 4 1)
      set_tests_properties(disks_sample_${situation} PROPERTIES LABELS integration TIMEOUT 600)
    endif()
  endforeach()
endif()
