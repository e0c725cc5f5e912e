# SPDX-License-Identifier: MIT
add_library(kvs-net STATIC addresses.c reserve.c listeners.c names.c refusals.c review.c tickets.c tls_files.c tls_sessions.c)
# A plugin that uses kvs/tls.h links GnuTLS itself, so that the others need not have it.
target_link_libraries(kvs-net PUBLIC kvs::sdk
  PRIVATE $<BUILD_INTERFACE:PkgConfig::GNUTLS> $<BUILD_INTERFACE:kvs-flags>)
target_include_directories(kvs-net INTERFACE $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}>) # reserve.h, refusals.h
set_target_properties(kvs-net PROPERTIES EXPORT_NAME net)
add_library(kvs::net ALIAS kvs-net)
