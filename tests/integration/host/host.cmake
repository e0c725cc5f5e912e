# SPDX-License-Identifier: MIT
# Tests with one real server; see tests/lib/server.sh.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest)
  kvs_scripts(addresses.sh configuration.sh directory.sh observe.sh access.sh editors.sh LABELS short)
  kvs_scripts(signals.sh requests.sh LABELS short threads)
  kvs_scripts(first_map.py LABELS short)
  kvs_scripts(installed.sh)
  kvs_plugin(KIND service NAME odd SOURCES ${KVS_AREA_DIR}/service_odd.c NO_INSTALL
    OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/odd)
  kvs_programs(notify_listen prometheus_check)
  if(TARGET service-config)
    kvs_scripts(rights.py LABELS short)
  endif()
endif()
