# SPDX-License-Identifier: MIT
# Records what clients observe, and checks that it is consistent.
add_library(kvs-history STATIC ${KVS_AREA_DIR}/linear.c ${KVS_AREA_DIR}/history_file.c
  ${KVS_AREA_DIR}/history_check.c)
target_include_directories(kvs-history PUBLIC ${KVS_AREA_DIR})
target_link_libraries(kvs-history PRIVATE kvs-flags)
add_executable(check_history ${KVS_AREA_DIR}/check_history.c)
add_executable(history ${KVS_AREA_DIR}/history.c ${KVS_AREA_DIR}/history_load.c
  ${CMAKE_SOURCE_DIR}/tests/lib/http_client.c)
add_executable(fake_store ${KVS_AREA_DIR}/fake_store.c ${CMAKE_SOURCE_DIR}/tests/lib/proxy_net.c
  ${CMAKE_SOURCE_DIR}/tests/lib/http_client.c)
foreach(program check_history history fake_store)
  target_include_directories(${program} PRIVATE ${CMAKE_SOURCE_DIR}/tests/lib)
  target_link_libraries(${program} PRIVATE kvs-history kvs-flags Threads::Threads)
  set_target_properties(${program} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endforeach()

foreach(name test_linear test_history)
  kvs_test(NAME ${name} LABEL unit SOURCES ${KVS_AREA_DIR}/${name}.c LINK kvs-history)
endforeach()
add_test(NAME test_history_load COMMAND bash ${KVS_AREA_DIR}/test_history_load.sh ${CMAKE_BINARY_DIR})
set_tests_properties(test_history_load PROPERTIES LABELS unit TIMEOUT 120)
