# SPDX-License-Identifier: MIT
# A deliberately broken plugin of each kind, and some broken files. kvs-plugin-check must report the
# given text for each. The comment at the top of each source describes its defect.
function(broken_plugin kind name text)
  kvs_plugin(KIND ${kind} NAME ${name} SOURCES ${KVS_AREA_DIR}/broken/${kind}_${name}.c NO_INSTALL
    OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/broken)
  kvs_plugin_check(KIND ${kind} NAME ${name} FAILS ${text})
endfunction()

broken_plugin(compression broken "a wrong length is reported as damage")
broken_plugin(index broken "put does not return the entry it replaced")
broken_plugin(persistence broken "everything acknowledged is recovered")
broken_plugin(consensus broken "a callback runs inside the call")
broken_plugin(service broken "'{key}' is not declared as path parameter 0")
broken_plugin(procedure broken "run returns 1, which is no code")
broken_plugin(access broken "it has only one of audit and audit_level")
broken_plugin(transport broken "connecting to its endpoint 'http://127.0.0.1:")

broken_plugin(service deaf "goes on waiting after its client has left")
broken_plugin(service leaky "48 bytes of 'leaky' are still held")
broken_plugin(service loud "it also exports 'loud_helper'")
broken_plugin(service future "built for plugin ABI 1.99, this SDK has 1.11")
broken_plugin(service unbound "undefined symbol: nobody_defines_this")
target_link_options(service-unbound PRIVATE -Wl,-z,undefs)
add_test(NAME check_service_deaf_drained COMMAND bash ${PROJECT_SOURCE_DIR}/tests/lib/must_fail.sh
  "goes on waiting after the drain" $<TARGET_FILE:kvs-plugin-check> $<TARGET_FILE:service-deaf>)
set_tests_properties(check_service_deaf_drained PROPERTIES LABELS contract TIMEOUT 300)

if(TARGET procedure-redis)
  broken_plugin(command broken "it goes on after call, spend or alloc has failed")
  foreach(defect "reply;is not one value of RESP2" "call;it calls 'FLUSHDB', which plugins cannot use")
    list(POP_FRONT defect name)
    add_test(NAME check_command_broken_${name} COMMAND bash ${PROJECT_SOURCE_DIR}/tests/lib/must_fail.sh
      ${defect} $<TARGET_FILE:kvs-plugin-check> $<TARGET_FILE:command-broken>)
    set_tests_properties(check_command_broken_${name} PROPERTIES LABELS contract TIMEOUT 300)
  endforeach()
endif()
