# SPDX-License-Identifier: MIT
if(TARGET service-backup)
  kvs_test(NAME test_backup_ask LABEL unit
    SOURCES ${KVS_AREA_DIR}/test_backup_ask.c ${CMAKE_SOURCE_DIR}/plugins/service/backup/ask.c
    LINK kvs-archive Threads::Threads)
  target_include_directories(test_backup_ask PRIVATE ${CMAKE_SOURCE_DIR}/plugins/service/backup)
endif()
