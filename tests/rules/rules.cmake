# SPDX-License-Identifier: MIT
# Planted faults; see README.md.
if(CMAKE_GENERATOR STREQUAL "Ninja" AND TEST access_restrictions AND TEST status_restores)
  foreach(subject restores restrictions reservations)
    add_test(NAME rules_${subject}
      COMMAND ${KVS_PYTHON} -B ${KVS_AREA_DIR}/plant.py ${CMAKE_BINARY_DIR} ${KVS_AREA_DIR}/${subject}.toml)
    set_tests_properties(rules_${subject} PROPERTIES LABELS "integration;long" TIMEOUT 900)
  endforeach()
endif()
