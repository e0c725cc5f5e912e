# SPDX-License-Identifier: MIT
# Code shared by tests of clusters: see README.md.
add_executable(proxy ${KVS_AREA_DIR}/proxy.c ${KVS_AREA_DIR}/proxy_net.c
  ${KVS_AREA_DIR}/http_client.c)
target_link_libraries(proxy PRIVATE kvs-flags Threads::Threads)
set_target_properties(proxy PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
foreach(preload shim fail_sync hold_sync)
  add_library(${preload} MODULE ${KVS_AREA_DIR}/${preload}.c)
  target_compile_definitions(${preload} PRIVATE _GNU_SOURCE)
  target_link_libraries(${preload} PRIVATE kvs-flags ${CMAKE_DL_LIBS})
  set_target_properties(${preload} PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endforeach()
add_library(kvsd-process STATIC ${KVS_AREA_DIR}/kvsd.c)
target_include_directories(kvsd-process PUBLIC ${KVS_AREA_DIR})
target_compile_definitions(kvsd-process PUBLIC _DEFAULT_SOURCE)
target_link_libraries(kvsd-process PUBLIC Threads::Threads PRIVATE kvs-flags)
