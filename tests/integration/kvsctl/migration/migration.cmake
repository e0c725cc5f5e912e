# SPDX-License-Identifier: MIT
# kvsctl redis; see README.md.
if(TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest)
  kvs_scripts(files.py live.py deployments.py meanwhile.py model.py LABELS short)
  if(TARGET command-json)
    kvs_scripts(documents.py LABELS short)
  endif()
  add_library(json_mock MODULE ${KVS_AREA_DIR}/json_mock.c)
  target_compile_options(json_mock PRIVATE -fno-sanitize=all) # Redis loads it
  target_link_options(json_mock PRIVATE -fno-sanitize=all)
  set_target_properties(json_mock PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endif()
