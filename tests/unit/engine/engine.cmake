# SPDX-License-Identifier: MIT
if(TARGET partition-world)
  foreach(test partition partition_copy partition_former partition_names partition_recovery partition_index partition_journal
      partition_memory partition_random partition_seal partition_slices partition_watch partition_changes
      partition_epochs partition_evict partition_results partition_upkeep repeats replica replica_full traces)
    kvs_test(NAME test_${test} LABEL unit SOURCES ${KVS_AREA_DIR}/test_${test}.c
      LINK partition-world TIMEOUT 120)
  endforeach()
endif()
if(TARGET storage-engine)
  kvs_test(NAME test_slab LABEL unit SOURCES ${KVS_AREA_DIR}/test_slab.c LINK storage-engine kvs-mock)
endif()
