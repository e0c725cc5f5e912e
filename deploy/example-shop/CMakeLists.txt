# SPDX-License-Identifier: MIT
#
# Built as part of kvs. Where libkvs-dev is installed, it can also be built alone:
#
#   cmake -S . -B build
cmake_minimum_required(VERSION 3.25)
if(NOT TARGET kvs::client)
  project(example-shop LANGUAGES C)
  find_package(PkgConfig REQUIRED)
  find_package(Threads REQUIRED)
  pkg_check_modules(KVS REQUIRED IMPORTED_TARGET kvs-client)
  add_library(kvs::client ALIAS PkgConfig::KVS)
  pkg_check_modules(MHD REQUIRED IMPORTED_TARGET libmicrohttpd)
  pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
endif()
add_executable(example-shop shop.c store.c live.c)
set_target_properties(example-shop PROPERTIES OUTPUT_NAME shop C_STANDARD 11
  RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/examples)
set_source_files_properties(shop.c PROPERTIES OBJECT_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/page.html)
target_compile_definitions(example-shop PRIVATE _GNU_SOURCE
  SHOP_PAGE="${CMAKE_CURRENT_SOURCE_DIR}/page.html")
target_link_libraries(example-shop PRIVATE kvs::client PkgConfig::MHD PkgConfig::JANSSON
  Threads::Threads $<TARGET_NAME_IF_EXISTS:kvs-flags>)
