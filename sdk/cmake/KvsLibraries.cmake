# SPDX-License-Identifier: MIT
#
# Finds everything that kvs is built with, and names all that is missing in one message.
include_guard(GLOBAL)
find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)

set(kvs_missing)
set(kvs_missing_packages)

# kvs_lacks(TEXT DEBIAN-PACKAGE)
macro(kvs_lacks text package)
  string(APPEND kvs_missing "  ${text}\n")
  string(APPEND kvs_missing_packages " ${package}")
endmacro()

# kvs_library(NAME MODULE DEBIAN-PACKAGE): defines PkgConfig::NAME.
macro(kvs_library name module package)
  pkg_check_modules(${name} QUIET IMPORTED_TARGET ${module})
  if(NOT ${name}_FOUND)
    kvs_lacks("${module}" ${package})
  endif()
endmacro()

kvs_library(CURL libcurl libcurl4-gnutls-dev)
kvs_library(JANSSON jansson libjansson-dev)
kvs_library(NGHTTP2 libnghttp2 libnghttp2-dev)
kvs_library(XXHASH libxxhash libxxhash-dev)

if(KVS_SERVER)
  kvs_library(GNUTLS gnutls libgnutls28-dev)
  kvs_library(JEMALLOC jemalloc libjemalloc-dev)
  kvs_library(LZ4 liblz4 liblz4-dev)
  kvs_library(MHD "libmicrohttpd>=0.9.75" libmicrohttpd-dev)
  kvs_library(PCRE2 libpcre2-8 libpcre2-dev)
  kvs_library(SODIUM libsodium libsodium-dev)
  kvs_library(UV libuv libuv1-dev)
  kvs_library(YAML "yaml-0.1>=0.2.5" libyaml-dev)
  kvs_library(ZLIB zlib zlib1g-dev)
  find_path(LTDL_INCLUDE_DIR ltdl.h) # it has no file for pkg-config
  if(NOT LTDL_INCLUDE_DIR)
    kvs_lacks(libltdl libltdl-dev)
  endif()

  # The settings in etc/ load these two plugins, so they are only left out on request.
  option(KVS_PLUGIN_CONSENSUS_RAFT "build the plugin consensus-raft" ON)
  if(KVS_PLUGIN_CONSENSUS_RAFT)
    kvs_library(RAFT raft libraft-dev)
    # Each version has its own defects, which the plugin must know; see plugins/consensus/raft/library.h.
    if(RAFT_FOUND AND NOT RAFT_VERSION MATCHES "^0\\.(15\\.[0-9]+|22\\.1)$")
      kvs_lacks("raft 0.15 or 0.22.1: version ${RAFT_VERSION} is not supported" libraft-dev)
      unset(RAFT_FOUND CACHE) # so that the next run looks again
    endif()
  endif()
  option(KVS_PLUGIN_TRANSPORT_GRPC "build the plugin transport-grpc" ON)
  if(KVS_PLUGIN_TRANSPORT_GRPC)
    kvs_library(PROTOBUF_C libprotobuf-c libprotobuf-c-dev)
    find_program(PROTOC_C protoc-c)
    if(NOT PROTOC_C)
      kvs_lacks("the program protoc-c" protobuf-c-compiler)
    endif()
  endif()

  pkg_check_modules(LUA QUIET IMPORTED_TARGET lua5.1 lua5.1-cjson lua5.1-bitop)
  if(NOT LUA_FOUND)
    message(NOTICE "The Redis protocol is left out: it needs Lua 5.1 with cjson and bitop "
      "(on Debian: liblua5.1-0-dev lua-cjson-dev lua-bitop-dev).")
  endif()
  pkg_check_modules(JOSE QUIET IMPORTED_TARGET jose)
  if(NOT JOSE_FOUND)
    message(NOTICE "access-oidc is left out: it needs libjose (on Debian: libjose-dev).")
  endif()
  pkg_check_modules(LDAP QUIET IMPORTED_TARGET ldap)
  if(NOT LDAP_FOUND)
    message(NOTICE "access-ldap is left out: it needs libldap (on Debian: libldap-dev).")
  endif()
  pkg_check_modules(GIT2 QUIET IMPORTED_TARGET libgit2)
  if(NOT GIT2_FOUND)
    message(NOTICE "The config server is left out: it needs libgit2 (on Debian: libgit2-dev).")
  endif()
endif()

if(kvs_missing)
  message(FATAL_ERROR "kvs needs the development files of these libraries:\n${kvs_missing}"
    "On Debian, install them with:\n  apt-get install${kvs_missing_packages}\n")
endif()

if(KVS_TESTS)
  pkg_check_modules(CMOCKA QUIET cmocka)
  find_program(KVS_PYTHON python3 HINTS /usr/bin) # faster than what pyenv builds
  if(NOT CMOCKA_FOUND OR NOT KVS_PYTHON)
    message(STATUS "The tests are not built: they need cmocka and Python (on Debian: libcmocka-dev python3).")
    set(KVS_TESTS OFF)
  endif()
endif()
