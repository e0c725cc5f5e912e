# SPDX-License-Identifier: MIT
# kvsctl. Everything except main() is a library, so that tests can link it.
# The scripts of packaging/completion as strings, for `kvsctl completion SHELL`.
foreach(shell bash zsh fish)
  set(script ${PROJECT_SOURCE_DIR}/packaging/completion/kvsctl.${shell})
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${script})
  file(READ ${script} ${shell})
  string(REPLACE "\\" "\\\\" ${shell} "${${shell}}")
  string(REPLACE "\"" "\\\"" ${shell} "${${shell}}")
  string(REPLACE "\n" "\\n" ${shell} "${${shell}}")
endforeach()
configure_file(frame/completion_scripts.h.in completion_scripts.h @ONLY)
file(GLOB sources CONFIGURE_DEPENDS *.c */*.c)
list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/main.c)
add_library(kvsctl-objects OBJECT ${sources})
target_compile_definitions(kvsctl-objects PUBLIC _DEFAULT_SOURCE) # explicit_bzero, SIGWINCH
target_include_directories(kvsctl-objects PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}
  PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(kvsctl-objects PUBLIC kvs::client kvs::hashing kvs::sdk PkgConfig::JANSSON kvs-yaml
  PkgConfig::CURL PkgConfig::GNUTLS PkgConfig::LZ4 PkgConfig::XXHASH PkgConfig::ZLIB kvs-load kvs-download kvs-archive kvs-encryption kvs-definition kvs-encodings kvs-forms Threads::Threads PRIVATE kvs-flags)
add_executable(kvsctl main.c)
target_link_libraries(kvsctl PRIVATE kvsctl-objects kvs-flags)
target_compile_definitions(kvsctl PRIVATE KVS_VERSION="${PROJECT_VERSION}")
kvs_install_program(kvsctl ${CMAKE_INSTALL_BINDIR})
