# SPDX-License-Identifier: MIT
# The Redis protocol; see README.md.
if(TARGET transport-resp AND TARGET consensus-raft AND TARGET transport-rest)
  kvs_scripts(blocks.py caches.py compare.py data.py figures.py groups.py limits.py memory.py removals.py scripts.py shapes.py tools.py LABELS short)
  kvs_scripts(bursts.py crowds.py loops.py notices.py sizes.py LABELS short threads)
  kvs_pytest(sessions sessions/test_sessions.py LABELS short threads)
  kvs_pytest(same_data sessions/test_same_data.py)
  kvs_pytest(inspection sessions/test_inspection.py LABELS threads)
  kvs_pytest(one_server sessions/test_one_server.py)
  kvs_pytest(teams sessions/test_teams.py LABELS short)
  kvs_scripts(deadlines/deadlines.py slots/placement.py slots/compare_slots.py costs/pipeline_costs.py LABELS short)
  kvs_scripts(deadlines/compare_deadlines.py LABELS long) # it installs Valkey 9, which Debian does not have
  kvs_scripts(slots/partitions.py slots/ahead.py slots/splits.py LABELS short threads)
  if(TARGET service-backup)
    kvs_scripts(faults/restores.py LABELS short threads)
  endif()
  if(NOT KVS_SANITIZE) # it measures the allocator
    kvs_scripts(restarts.py)
    kvs_scripts(costs/costs.py costs/request_costs.py LABELS long TIMEOUT 1800)
  endif()
  kvs_scripts(cluster.sh faults/cluster_mode.py faults/failover.sh faults/loading.sh faults/replies.py ALONE)
  add_test(NAME redis_failover_long
    COMMAND bash ${KVS_AREA_DIR}/faults/failover.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} 100 30 30)
  set_tests_properties(redis_failover_long PROPERTIES LABELS "integration;long" TIMEOUT 3600
    SKIP_RETURN_CODE 77 RESOURCE_LOCK cluster)
endif()
