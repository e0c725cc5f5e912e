# SPDX-License-Identifier: MIT
#
# The tests that `.ci/run` leaves to `--waiting` and `--all`; they get the label `slow`. The gate keeps tests of every area,
# the planted faults of replication, the kills and power cuts, and the data of all releases, whatever they cost.

# Takes more than about ten seconds of processor time under AddressSanitizer, or checks more without it: its allocator, its
# speed, or larger sizes. The gate runs these in the release build.
set(slow_in_asan
  access_restrictions access_rotation archive_bad_input archive_story cluster_sim_short cluster_tokens cluster_usage
  config_client dashboard_pages grpc_calls grpc_node "host_(access|directory|observe|rights|signals)"
  "http_(clients|messages|tls)" json_cases "kvsctl_(import|lock|transcripts)" "moving_(documents|files|live|meanwhile|deployments)"
  "redis_(ahead|bursts|caches|crowds|data|limits|memory|pipeline_costs|sessions|sizes|teams)" released_opens
  "status_(files|restores)" "tables_(backup|lists|settings)" "test_method_memory.*" test_raft whole_cases)

set(slow_in_tsan
  access_certificates access_rotation "archive_(bad_input|founding|keys|restores|story)" disks_keys disks_renames
  recovery_archive "redis_(ahead|bursts|crowds|sessions|sizes)" status_files tables_settings test_log test_raft)

# Takes that long in the release build, too, and a cheaper test guards the same area.
set(slow_in_release
  access_callers archive_moody archive_promises chance_cases "clients_(asyncio|cxx|embedded|fetch|packages)"
  "cluster_(grow|rejected|slow_disk)" "disks_(idle|losses|merges|placement|procedures|restart_memory|splits)" grpc_node
  http_clients kvsctl_backup_cluster "moving_(deployments|meanwhile)" "production_(download|two_loops)" recovery_job
  "redis_(bursts|limits|pipeline_costs)" "status_(quorum|slips)" test_method_memory)

function(is_slow variant test result) # asan, tsan or release
  list(JOIN slow_in_${variant} "|" names)
  set(${result} OFF PARENT_SCOPE)
  if(test MATCHES "^(${names})$")
    set(${result} ON PARENT_SCOPE)
  endif()
endfunction()
