# SPDX-License-Identifier: MIT
if(TARGET persistence-wal-objects)
  foreach(name test_wal test_wal_space test_wal_snapshot test_wal_damage test_wal_crash
      test_wal_read test_wal_truncate test_wal_history test_wal_keys)
    kvs_test(NAME ${name} LABEL unit SOURCES ${KVS_AREA_DIR}/${name}.c LINK persistence-wal-objects kvs-encryption
      TIMEOUT 300) # they sync to the real disk, which may be slow
    target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR}/plugins/persistence/wal)
  endforeach()
endif()
