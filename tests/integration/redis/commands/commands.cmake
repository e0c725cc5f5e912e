# SPDX-License-Identifier: MIT
# Commands from plugins, and those that kvs has from Redis 8.
if(TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest)
  kvs_plugin(KIND command NAME rate SOURCES ${PROJECT_SOURCE_DIR}/sdk/template/command/rate.c NO_INSTALL
    OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/commands)
  kvs_plugin(KIND command NAME probe SOURCES ${KVS_AREA_DIR}/probe.c NO_INSTALL
    OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/commands)
  kvs_plugin(KIND command NAME prefix SOURCES ${PROJECT_SOURCE_DIR}/sdk/template/keyless/prefix.c NO_INSTALL
    OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/commands)
  kvs_plugin_check(KIND command NAME rate)
  kvs_plugin_check(KIND command NAME prefix)
  kvs_pytest(keyless test_keyless.py)
  kvs_pytest(cases test_plugins.py test_redis8.py::test_examples LABELS short)
  kvs_pytest(cluster test_cluster.py)
  kvs_pytest(expiry test_expiry.py)
  kvs_pytest(redis8_long test_redis8.py LABELS long)
endif()
