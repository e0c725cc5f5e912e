# SPDX-License-Identifier: MIT
# For the Redis plugins, the services and kvsctl: not installed.
add_library(kvs-restrictions STATIC restrictions.c) # also for the core
target_include_directories(kvs-restrictions PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvs-restrictions PUBLIC kvs::sdk PRIVATE kvs-flags)
add_library(kvs-encodings STATIC pointer.c redis_items.c redis_level.c redis_pieces.c redis_slots.c rdb/input.c rdb/modules.c rdb/payload.c rdb/read.c rdb/stream.c rdb/write.c)
target_include_directories(kvs-encodings PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvs-encodings PUBLIC kvs::sdk kvs-restrictions PRIVATE kvs-flags PkgConfig::GNUTLS)
add_library(kvs-definition STATIC definition.c inventory.c)
target_link_libraries(kvs-definition PUBLIC kvs-encodings PkgConfig::JANSSON PRIVATE kvs-flags)
