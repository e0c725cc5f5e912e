# SPDX-License-Identifier: MIT
foreach(name mem budget router host_memory)
  kvs_test(NAME test_${name} LABEL unit SOURCES ${KVS_AREA_DIR}/test_${name}.c LINK kvs-core)
endforeach()
target_compile_definitions(test_host_memory PRIVATE _GNU_SOURCE)
# Units of the host.
foreach(name access flags conf spellings delivery options log metrics recorder sched sharing fs processors file_watch)
  kvs_test(NAME test_${name} LABEL unit SOURCES ${KVS_AREA_DIR}/test_${name}.c LINK kvs-core)
  target_compile_definitions(test_${name} PRIVATE _DEFAULT_SOURCE)
  set_property(TEST test_${name} APPEND PROPERTY LABELS threads)
endforeach()
target_link_libraries(test_flags PRIVATE kvs-redis-restrictions)
