# SPDX-License-Identifier: MIT
# The data on disk after failures of the process and of the disk.
if(TARGET persistence-wal)
  kvs_scripts(threads.sh LABELS short threads)
  kvs_plugin(KIND service NAME journal-load SOURCES ${CMAKE_SOURCE_DIR}/tests/bench/programs/journal_load.c
    NO_INSTALL OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/journal)
endif()
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest)
  kvs_scripts(length.sh cipher.sh LABELS short)
  kvs_plugin(KIND compression NAME cipher SOURCES ${KVS_AREA_DIR}/compression_cipher.c NO_INSTALL
    OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/journal)
  kvs_scripts(snapshot_after_alter.sh snapshot_now.sh LABELS short threads)
  kvs_scripts(full_disk.sh damage.sh)
  kvs_scripts(btrfs.sh LABELS long)
  kvs_scripts(kill.sh TIMEOUT 600)
  kvs_programs(crash_writer LINK kvsd-process)
  if(NOT KVS_SANITIZE)
    kvs_scripts(failed_sync.sh)
  endif()
endif()
