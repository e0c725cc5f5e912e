# SPDX-License-Identifier: MIT
# One list of compiler flags for all of kvs: the interface target kvs-flags.

set(CMAKE_C_STANDARD 11)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_C_VISIBILITY_PRESET hidden)
# Stack traces need only functions and lines. For a debugger, choose the build type RelWithDebInfo.
set(CMAKE_C_FLAGS_RELEASE "-O2 -g1")

add_library(kvs-flags INTERFACE)
target_compile_definitions(kvs-flags INTERFACE _POSIX_C_SOURCE=200809L)
target_compile_options(kvs-flags INTERFACE
  -fno-omit-frame-pointer -fstack-protector-strong
  -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wsign-conversion -Wstrict-prototypes
  -Wmissing-prototypes -Wold-style-definition -Wvla -Wformat=2 -Wundef -Wpointer-arith -Wcast-qual
  -Wcast-align -Wwrite-strings -Wdouble-promotion -Wimplicit-fallthrough -Wnull-dereference)
if(KVS_WERROR)
  target_compile_options(kvs-flags INTERFACE -Werror)
endif()
if(KVS_SANITIZE)
  add_compile_definitions(KVS_CHECKS) # additional checks, such as counters at exit
  add_compile_definitions(KVS_DASSERTS)
endif()
if(KVS_SANITIZE STREQUAL "asan")
  add_compile_options(-fsanitize=address,undefined -fno-sanitize-recover=all)
  add_link_options(-fsanitize=address,undefined)
  add_compile_definitions(KVS_ASAN=1)
elseif(KVS_SANITIZE STREQUAL "tsan")
  add_compile_options(-fsanitize=thread)
  add_link_options(-fsanitize=thread)
  add_compile_definitions(KVS_TSAN=1)
  target_sources(kvs-flags INTERFACE "$<$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>:${CMAKE_CURRENT_LIST_DIR}/tsan.c>")
elseif(NOT KVS_SANITIZE STREQUAL "")
  message(FATAL_ERROR "KVS_SANITIZE is '${KVS_SANITIZE}': use asan, tsan or nothing")
endif()
# As with Clang, programs contain the runtime, and plugins find it there. In a shared library, the runtime reaches its
# thread-local data by a slow call from every function.
if(KVS_SANITIZE AND CMAKE_C_COMPILER_ID STREQUAL "GNU")
  add_link_options(-static-lib${KVS_SANITIZE} -static-libubsan
    "$<IF:$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>,LINKER:--dynamic-list=${CMAKE_CURRENT_LIST_DIR}/sanitizers.list,-fno-sanitize=all>")
endif()
if(KVS_COVERAGE)
  add_compile_options(--coverage -fprofile-update=atomic)
  add_link_options(--coverage)
endif()
if(KVS_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()
add_link_options(-Wl,--build-id)
