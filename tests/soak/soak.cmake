# SPDX-License-Identifier: MIT
# About a minute of `packaging/dev soak`.
if(TARGET consensus-raft AND TARGET service-storage AND TARGET service-backup AND TARGET transport-rest
    AND TARGET transport-grpc AND TARGET transport-resp AND NOT KVS_SANITIZE)
  # The steps are named, so that a new one does not shuffle them. They must not depend on a fast machine.
  string(JOIN "," steps fill_collection consume_stream grow grow crash split_table change_index stay_down edit_notes mend join remove
    edit_backlog listen_to_changes compete_for_lock restore_database replace_lost_server crash_all replace_table rename_table)
  add_test(NAME soak_minute COMMAND ${KVS_PYTHON} -B ${KVS_AREA_DIR}/soak.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR}
    --seed 1 --play ${steps} --patient --without-known)
  set_tests_properties(soak_minute PROPERTIES LABELS integration TIMEOUT 600 RESOURCE_LOCK cluster)
  add_test(NAME soak_voters COMMAND ${KVS_PYTHON} -B ${KVS_AREA_DIR}/soak.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR}
    --seed ${KVS_SEED} --play grow,grow,lose_two_voters --patient --without-known)
  set_tests_properties(soak_voters PROPERTIES LABELS "integration;long" TIMEOUT 600 RESOURCE_LOCK cluster)
  string(REPEAT ",spoil_keys,spoil_credentials,misspell_setting,join_without_something" 3 slips)
  add_test(NAME soak_slips COMMAND ${KVS_PYTHON} -B ${KVS_AREA_DIR}/soak.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR}
    --seed ${KVS_SEED} --play grow,grow,rename_out_of_archive,lose_key${slips} --patient --without-known)
  set_tests_properties(soak_slips PROPERTIES LABELS "integration;long" TIMEOUT 900 RESOURCE_LOCK cluster)
  # One operation of `packaging/dev promises` in one condition, which the commit chooses; and all of them.
  set(matrix ${KVS_PYTHON} -B ${KVS_AREA_DIR}/promises/matrix.py ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR} --seed ${KVS_SEED} --patient)
  add_test(NAME promises_commit COMMAND ${matrix} --one)
  set_tests_properties(promises_commit PROPERTIES LABELS integration TIMEOUT 600)
  foreach(share RANGE 1 12)
    add_test(NAME promises_${share}_long COMMAND ${matrix} --share ${share} 12)
    set_tests_properties(promises_${share}_long PROPERTIES LABELS "integration;long" TIMEOUT 900)
  endforeach()
endif()
