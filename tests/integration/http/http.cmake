# SPDX-License-Identifier: MIT
# HTTP requests byte by byte to one real server; see tests/lib/wire.py.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest)
  add_library(untested_version MODULE ${KVS_AREA_DIR}/untested_version.c)
  target_link_libraries(untested_version PRIVATE kvs-flags)
  set_target_properties(untested_version PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  if(NOT KVS_SANITIZE) # a sanitizer's runtime must be loaded first, so nothing can be preloaded
    set(hold_sync $<TARGET_FILE:hold_sync>)
    set(untested_version $<TARGET_FILE:untested_version>)
  endif()
  kvs_scripts(tls.py conformance.py LABELS short)
  kvs_scripts(messages.py LABELS short ARGS ${untested_version})
  kvs_scripts(clients.py LABELS short ARGS ${hold_sync})
  kvs_scripts(openapi.sh LABELS long)
endif()
