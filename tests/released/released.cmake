# SPDX-License-Identifier: MIT
# Data and responses of released versions; see record.py.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET transport-rest)
  foreach(name opens answers first)
    add_test(NAME released_${name}
      COMMAND ${KVS_PYTHON} -B ${KVS_AREA_DIR}/${name}.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
    set_tests_properties(released_${name} PROPERTIES LABELS "integration;short" TIMEOUT 300)
  endforeach()
endif()
