# SPDX-License-Identifier: MIT
# The commands of kvsctl in this version and in the last release; see README.md.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-resp)
  foreach(condition alone eight full busy no_tmp former_server)
    add_test(NAME regressions_${condition}
      COMMAND ${KVS_PYTHON} -B ${KVS_AREA_DIR}/regress.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} ${condition})
    set_tests_properties(regressions_${condition} PROPERTIES LABELS "integration;long" TIMEOUT 1200 SKIP_RETURN_CODE 77)
  endforeach()
endif()
