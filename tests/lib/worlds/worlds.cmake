# SPDX-License-Identifier: MIT
# Fixtures with one partition, and with three servers that replicate one.
if(TARGET storage-engine AND TARGET index-btree AND TARGET index-hash AND TARGET compression-lz4)
  add_library(partition-world STATIC ${KVS_AREA_DIR}/partition_world.c
    ${KVS_AREA_DIR}/fake_journal.c)
  target_include_directories(partition-world PUBLIC ${KVS_AREA_DIR})
  target_link_libraries(partition-world PUBLIC storage-engine kvs-mock kvs::sdk ${CMAKE_DL_LIBS}
    PRIVATE kvs-flags)
  target_compile_definitions(partition-world PRIVATE
    KVS_BTREE_SO="$<TARGET_FILE:index-btree>" KVS_HASH_SO="$<TARGET_FILE:index-hash>"
    KVS_LZ4_SO="$<TARGET_FILE:compression-lz4>")
  add_dependencies(partition-world index-btree index-hash compression-lz4)
  if(TARGET service-storage-objects)
    add_library(replica-world STATIC ${KVS_AREA_DIR}/replica_world.c
      ${KVS_AREA_DIR}/replica_metadata.c ${KVS_AREA_DIR}/replica_clients.c)
    target_link_libraries(replica-world PUBLIC partition-world service-storage-objects
      PRIVATE kvs-flags)
  endif()
endif()
