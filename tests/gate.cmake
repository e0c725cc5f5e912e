# SPDX-License-Identifier: MIT
#
# What `.ci/run` adds to the quick tests: those that repeat exactly, and a few end-to-end tests. Real servers are slow, and
# fail by chance now and then, so all other end-to-end tests belong to `.ci/run --full`.
set(gate_end_to_end "^(journal|released|manual)_|^cluster_power_cut$")
# Planted faults, whose search can take ten minutes, and ten recorded clusters that take a minute.
set(gate_not "^cluster_sim_without_|^released_interrupted$")

# The end-to-end tests that get no second try. A rare failure of these may be lost data.
set(durability "^journal_|_(failover|power_cut)$|^released_(opens|joined|split)$|^(redis_data|tables_items)$")
set(units_in_scripts "^dashboard_units$")

# Gives the label `gate` to those tests, and `second_try` to the gate's tests that may run again after a failure.
function(choose_for_gate tests)
  foreach(test ${tests})
    get_test_property(${test} LABELS labels)
    if(KVS_PROFILE OR "long" IN_LIST labels OR test MATCHES "${gate_not}")
      continue()
    elseif(KVS_SANITIZE)
      if(KVS_SANITIZE STREQUAL "asan" AND "sanitized" IN_LIST labels AND NOT "integration" IN_LIST labels)
        set_property(TEST ${test} APPEND PROPERTY LABELS gate)
      endif()
    elseif("quick" IN_LIST labels OR "sim" IN_LIST labels OR test MATCHES "${gate_end_to_end}")
      if(NOT "quick" IN_LIST labels)
        set_property(TEST ${test} APPEND PROPERTY LABELS gate)
      endif()
      if("integration" IN_LIST labels AND NOT test MATCHES "${durability}|${units_in_scripts}")
        set_property(TEST ${test} APPEND PROPERTY LABELS second_try)
      endif()
    endif()
  endforeach()
endfunction()
