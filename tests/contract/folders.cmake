# SPDX-License-Identifier: MIT
# The layers of the programs. Instrumented builds have the same calls, so one build is enough.
if(NOT KVS_SANITIZE AND NOT KVS_PROFILE)
  add_test(NAME folders COMMAND ${KVS_PYTHON} -B ${KVS_AREA_DIR}/folders.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR})
  set_tests_properties(folders PROPERTIES LABELS contract TIMEOUT 120)
endif()
