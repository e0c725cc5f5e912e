# SPDX-License-Identifier: MIT
# For service-storage and kvsctl: not installed.
add_library(kvs-encodings STATIC redis_level.c)
target_include_directories(kvs-encodings PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvs-encodings PUBLIC kvs::sdk PRIVATE kvs-flags)
target_include_directories(kvs-encodings PRIVATE ${CMAKE_SOURCE_DIR}/plugins/procedure/redis)
