# SPDX-License-Identifier: MIT
#
# The tests of `packaging/dev test`: units, contracts, a few seeds of the simulators, and one end-to-end test of each part
# of the product. They need only the packages of packaging/packages/test-quick.txt, the programs, and the target
# quick-tests.
set(quick_labels "unit|contract")
set(quick_also cluster_sim_short raft_sim_commit
  tables_items cluster_failover client_failover redis_data config_client dashboard_pages dashboard_units
  kvsctl_transcripts client_live clients_live_python clients_live_javascript)

# These need only a few of the programs of their areas.
set(needs_of_cluster_sim_short cluster_sim)
set(needs_of_raft_sim_commit raft_sim)
set(needs_of_cluster_failover "")
set(needs_of_client_live test_client_live test_client_documents)
set(needs_of_client_failover client_writer)
set(needs_of_clients_live_python "")
set(needs_of_clients_live_javascript "")

add_custom_target(quick-tests)

function(quick_needs test targets)
  if(DEFINED needs_of_${test})
    set(targets ${needs_of_${test}})
  elseif(test IN_LIST targets)
    set(targets ${test})
  endif()
  if(targets)
    add_dependencies(quick-tests ${targets})
  endif()
endfunction()

function(is_quick test result)
  get_test_property(${test} LABELS labels)
  set(${result} OFF PARENT_SCOPE)
  if(labels MATCHES "${quick_labels}" OR test IN_LIST quick_also)
    set(${result} ON PARENT_SCOPE)
  endif()
endfunction()
