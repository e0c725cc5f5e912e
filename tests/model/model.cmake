# SPDX-License-Identifier: MIT
set(folder ${KVS_AREA_DIR})
set(services ${CMAKE_SOURCE_DIR}/plugins/service)
add_library(model-objects OBJECT ${folder}/main.c ${folder}/search.c ${folder}/steps.c
  ${folder}/leader.c ${folder}/follower.c ${folder}/node.c ${folder}/log.c ${folder}/metadata.c
  ${folder}/properties.c ${folder}/heal.c ${folder}/order.c ${folder}/show.c ${folder}/lease.c ${folder}/loans.c
  ${folder}/disks.c ${folder}/disks_rules.c)
target_include_directories(model-objects PUBLIC ${services}/metadata ${services}/storage
  INTERFACE ${services}/metadata/machine)
target_link_libraries(model-objects PUBLIC kvs-flags)
function(model_program name) # and the sources of the two tables
  add_executable(${name} ${ARGN})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  target_link_libraries(${name} PRIVATE model-objects)
endfunction()
model_program(replication_model ${services}/metadata/machine/standing.c ${services}/storage/replica/fate.c)
add_test(NAME replication_model_disks COMMAND replication_model --disks)
set_tests_properties(replication_model_disks PROPERTIES LABELS sim TIMEOUT 600)
add_test(NAME replication_model_loans COMMAND replication_model --loans)
set_tests_properties(replication_model_loans PROPERTIES LABELS sim TIMEOUT 600)
# The rules are correct, and broken ones are detected. Both need about 25 s of processor time.
add_test(NAME replication_model COMMAND replication_model --rules)
add_test(NAME replication_model_wrong COMMAND replication_model --wrong)
add_test(NAME replication_model_long COMMAND replication_model --long)
set_tests_properties(replication_model replication_model_wrong PROPERTIES LABELS "sim;long" TIMEOUT 1800)
set_tests_properties(replication_model_long PROPERTIES LABELS "sim;long" TIMEOUT 7200)
