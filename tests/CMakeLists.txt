# SPDX-License-Identifier: MIT
set(KVS_SEED 100000 CACHE STRING "the first simulator seed of the tests *_sim_commit")

# What runs under each sanitizer. Most unit tests, and the checks of indexes and codecs, use the fake host, which has no
# threads.
set(asan_labels "unit|contract|fault|fuzz|short")
set(asan_also "^test_client_|^config_(client|spring|fetch)$|^kvsctl_(transcripts|import|config|lock|watch)$")
set(asan_not "^$")
set(tsan_labels "contract|threads")
set(tsan_also "^$")
set(tsan_not "^check_(index|compression)_")

# Gives the label `sanitized` to the tests of an area that suit the sanitizer. Programs that only other tests need are
# built on request.
function(choose_for_sanitizer tests targets)
  set(unused ${targets})
  set(others)
  foreach(test ${tests})
    get_test_property(${test} LABELS labels)
    if((labels MATCHES "${${KVS_SANITIZE}_labels}" OR test MATCHES "${${KVS_SANITIZE}_also}")
        AND NOT "long" IN_LIST labels AND NOT test MATCHES "${${KVS_SANITIZE}_not}")
      set_property(TEST ${test} APPEND PROPERTY LABELS sanitized)
      set(unused)
    elseif(test IN_LIST targets AND test MATCHES "^test_")
      list(APPEND others ${test})
    endif()
  endforeach()
  set_property(TARGET ${unused} ${others} PROPERTY EXCLUDE_FROM_ALL ON)
endfunction()

# Each folder has a *.cmake file for each area, so that changes to different areas do not conflict.
file(GLOB lib CONFIGURE_DEPENDS lib/*.cmake worlds/*.cmake history/*.cmake) # first, because the tests use it
file(GLOB areas CONFIGURE_DEPENDS */*.cmake bench/*/*.cmake integration/*/*.cmake unit/*/*.cmake)
list(REMOVE_ITEM areas ${lib})
foreach(area ${lib} ${areas})
  get_filename_component(KVS_AREA_DIR ${area} DIRECTORY)
  get_directory_property(earlier_tests TESTS)
  get_directory_property(earlier_targets BUILDSYSTEM_TARGETS)
  include(${area})
  if(KVS_SANITIZE)
    get_directory_property(area_tests TESTS)
    get_directory_property(area_targets BUILDSYSTEM_TARGETS)
    list(REMOVE_ITEM area_tests ${earlier_tests})
    list(REMOVE_ITEM area_targets ${earlier_targets})
    if(area IN_LIST lib)
      set(area_targets)
    endif()
    choose_for_sanitizer("${area_tests}" "${area_targets}")
  endif()
endforeach()

# Tests that take long begin first. Otherwise they would run alone at the end.
foreach(test cluster_sim test_raft journal_kill kvsctl_backup_cluster tables_settings tables_passes cluster_power_cut
    cluster_leader_kill journal_damage http_clients clients_live tables_lists test_wal_io test_store cluster_sim_short
    grpc_python grpc_node test_metadata_lives test_rebuild test_rebuild_random test_wal_crash test_replica
    test_method_memory)
  if(TEST ${test})
    set_tests_properties(${test} PROPERTIES COST 1)
  endif()
endforeach()
