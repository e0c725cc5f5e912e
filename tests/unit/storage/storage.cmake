# SPDX-License-Identifier: MIT
if(TARGET service-storage AND TARGET persistence-wal AND TARGET index-btree AND TARGET compression-lz4)
  foreach(test storage_service storage_batches storage_leave storage_answers storage_newer)
    kvs_test(NAME test_${test} LABEL unit SOURCES ${KVS_AREA_DIR}/test_${test}.c
      LINK storage-engine kvs-mock jansson ${CMAKE_DL_LIBS} TIMEOUT 120)
    target_include_directories(test_${test} PRIVATE
      ${CMAKE_SOURCE_DIR}/plugins/persistence/wal ${CMAKE_SOURCE_DIR}/plugins/service/storage)
    target_compile_definitions(test_${test} PRIVATE _GNU_SOURCE
      KVS_BTREE_SO="$<TARGET_FILE:index-btree>" KVS_LZ4_SO="$<TARGET_FILE:compression-lz4>"
      KVS_WAL_SO="$<TARGET_FILE:persistence-wal>" KVS_STORAGE_SO="$<TARGET_FILE:service-storage>")
    add_dependencies(test_${test} index-btree compression-lz4 persistence-wal service-storage)
  endforeach()
endif()
if(TARGET replica-world)
  foreach(test rebuild rebuild_random replication peers)
    kvs_test(NAME test_${test} LABEL unit SOURCES ${KVS_AREA_DIR}/test_${test}.c
      LINK replica-world TIMEOUT 600)
  endforeach()
endif()
if(TARGET service-storage-objects)
  kvs_test(NAME test_lists LABEL unit SOURCES ${KVS_AREA_DIR}/test_lists.c
    LINK fuzz-service service-storage-objects TIMEOUT 120)
  target_compile_definitions(test_lists PRIVATE _GNU_SOURCE)
  kvs_test(NAME test_turns LABEL unit SOURCES ${KVS_AREA_DIR}/test_turns.c
    LINK fuzz-service service-storage-objects)
  target_compile_definitions(test_turns PRIVATE _GNU_SOURCE)
endif()
if(TARGET storage-engine)
  kvs_test(NAME test_account LABEL unit SOURCES ${KVS_AREA_DIR}/test_account.c LINK storage-engine)
  kvs_test(NAME test_fates LABEL unit SOURCES ${KVS_AREA_DIR}/test_fates.c ${CMAKE_SOURCE_DIR}/plugins/service/storage/replica/fate.c)
  target_include_directories(test_fates PRIVATE ${CMAKE_SOURCE_DIR}/plugins/service/storage)
  kvs_test(NAME test_outgrown LABEL unit SOURCES ${KVS_AREA_DIR}/test_outgrown.c)
  target_include_directories(test_outgrown PRIVATE ${CMAKE_SOURCE_DIR}/plugins/service/storage)
endif()
