# SPDX-License-Identifier: MIT
if(TARGET service-storage AND TARGET service-metadata AND TARGET persistence-wal
    AND TARGET index-btree AND TARGET index-hash AND TARGET compression-lz4)
  set(folder ${KVS_AREA_DIR}/cluster)
  add_executable(cluster_sim ${folder}/main.c ${folder}/world.c ${folder}/node.c ${folder}/plugin.c
    ${folder}/wire.c ${folder}/agreed.c ${folder}/trouble.c ${folder}/operator.c
    ${folder}/client.c ${folder}/batch.c ${folder}/pass.c ${folder}/wait.c ${folder}/follow.c
    ${folder}/bank.c ${folder}/lasting.c ${folder}/disks.c ${folder}/invariants.c)
  set_target_properties(cluster_sim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  target_include_directories(cluster_sim PRIVATE ${folder}
    ${CMAKE_SOURCE_DIR}/plugins/service/metadata ${CMAKE_SOURCE_DIR}/plugins/service/storage)
  target_link_libraries(cluster_sim PRIVATE kvs-flags kvs-history kvs-mock service-metadata-objects
    storage-engine kvs::hashing kvs::sdk jansson ${CMAKE_DL_LIBS})
  foreach(pair "LZ4:compression-lz4" "BTREE:index-btree" "HASH:index-hash" "WAL:persistence-wal"
      "TRANSFER:procedure-transfer" "METADATA:service-metadata" "STORAGE:service-storage")
    string(REPLACE ":" ";" pair ${pair})
    list(GET pair 0 name)
    list(GET pair 1 plugin)
    target_compile_definitions(cluster_sim PRIVATE KVS_${name}_SO="$<TARGET_FILE:${plugin}>")
    add_dependencies(cluster_sim ${plugin})
  endforeach()
  # Builds with sanitizers run only the tests labelled "short". All 250 seeds need less than a minute of
  # processor time. `packaging/dev sim` runs more.
  add_test(NAME cluster_sim_short COMMAND cluster_sim --seeds 1-10 --twice)
  add_test(NAME cluster_sim COMMAND cluster_sim --seeds 11-130)
  math(EXPR last "${KVS_SEED} + 19")
  add_test(NAME cluster_sim_commit COMMAND cluster_sim --seeds ${KVS_SEED}-${last})
  add_test(NAME cluster_sim_small COMMAND cluster_sim --seeds 1-30 --metadata 1 --storage 2)
  add_test(NAME cluster_sim_operators COMMAND cluster_sim --seeds 1-40 --operators)
  add_test(NAME cluster_sim_changes COMMAND cluster_sim --seeds 1-40 --changes)
  add_test(NAME cluster_sim_interval COMMAND cluster_sim --seeds 1-30 --interval)
  add_test(NAME cluster_sim_procedures COMMAND cluster_sim --seeds 1-30 --procedures)
  add_test(NAME cluster_sim_lasting COMMAND cluster_sim --seeds 1-40 --lasting)
  set_tests_properties(cluster_sim_short PROPERTIES LABELS "sim;short" TIMEOUT 1800)
  set_tests_properties(cluster_sim cluster_sim_commit cluster_sim_small cluster_sim_operators cluster_sim_changes
    cluster_sim_interval cluster_sim_procedures cluster_sim_lasting PROPERTIES LABELS sim TIMEOUT 1800
    ENVIRONMENT GLIBC_TUNABLES=glibc.malloc.hugetlb=1) # huge pages save a third of the time
  file(STRINGS ${KVS_AREA_DIR}/seeds/cluster seeds REGEX "^[0-9]")
  foreach(line ${seeds})
    string(REGEX MATCH "^[0-9]+" seed "${line}")
    add_test(NAME cluster_sim_once_${seed} COMMAND cluster_sim --seeds ${seed})
    set_tests_properties(cluster_sim_once_${seed} PROPERTIES LABELS sim TIMEOUT 600)
  endforeach()
endif()
