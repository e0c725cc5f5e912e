# SPDX-License-Identifier: MIT
# For the core, the included plugins and kvsctl: not installed.
add_library(kvs-restrictions STATIC restrictions.c)
target_include_directories(kvs-restrictions PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvs-restrictions PUBLIC kvs::sdk PRIVATE kvs-flags)
