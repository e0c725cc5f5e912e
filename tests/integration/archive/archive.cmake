# SPDX-License-Identifier: MIT
# Archives: service-backup writes them, and kvsctl restores them. world.py has what the scripts share.
if(TARGET service-backup AND TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest)
  kvs_scripts(story.py bad_input.py restores.py keys.py founding.py LABELS short threads)
  kvs_scripts(kills.py late.py promises.py moody.py splits.py renames.py setback.py)
  kvs_pytest(transactions test_transactions.py)
  kvs_pytest(transactions_long test_transactions_long.py ALONE LABELS long)
  kvs_scripts(cluster.sh ALONE)
  kvs_scripts(s3.py ALONE LABELS long TIMEOUT 1200)
  add_library(archive_steps MODULE ${KVS_AREA_DIR}/steps.c)
  target_compile_definitions(archive_steps PRIVATE _GNU_SOURCE)
  target_link_libraries(archive_steps PRIVATE kvs-flags)
  set_target_properties(archive_steps PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endif()
