# SPDX-License-Identifier: MIT
# Disks that lose or change what was synced, and clocks that are wrong.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest)
  kvs_scripts(fullest.py losses.py merges.py procedures.py salvage.py clocks.py placement.py idle.py splits.py TIMEOUT 600)
  kvs_scripts(zones.py ARGS three_zones)
  add_test(NAME disks_two_zones
    COMMAND ${KVS_PYTHON} -B ${KVS_AREA_DIR}/zones.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} two_zones)
  set_tests_properties(disks_two_zones PROPERTIES LABELS "integration;long" TIMEOUT 600)
  kvs_scripts(renames.py keys.py LABELS threads TIMEOUT 600)
  # disks_encrypted(NAME LABELS SCRIPT [ARG..]): the script once more, with keys.
  function(disks_encrypted name labels script)
    add_test(NAME disks_encrypted_${name}
      COMMAND ${KVS_PYTHON} -B ${KVS_AREA_DIR}/${script} ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${ARGN})
    set_tests_properties(disks_encrypted_${name} PROPERTIES LABELS "${labels}" TIMEOUT 3600 ENVIRONMENT KVS_ENCRYPTED=1)
  endfunction()
  disks_encrypted(salvage integration salvage.py alone)
  disks_encrypted(rebuild integration procedures.py no_copy)
  foreach(script salvage procedures losses)
    disks_encrypted(${script}_all "integration;long" ${script}.py)
  endforeach()
  disks_encrypted(matrix "integration;long" matrix.py follower)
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
