# SPDX-License-Identifier: MIT
# For the Redis plugins, the services and kvsctl: not installed.
add_library(kvs-redis-restrictions STATIC redis_restrictions.c)
target_include_directories(kvs-redis-restrictions PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ../encodings)
target_link_libraries(kvs-redis-restrictions PUBLIC kvs-restrictions PRIVATE kvs-flags)
add_library(kvs-redis-formats STATIC redis_items.c redis_pieces.c redis_slots.c rdb/input.c rdb/modules.c rdb/payload.c rdb/read.c rdb/stream.c rdb/write.c)
target_link_libraries(kvs-redis-formats PUBLIC kvs::sdk kvs-json kvs-redis-restrictions PRIVATE kvs-flags PkgConfig::GNUTLS)
add_library(redis-callers OBJECT protocol/callers.c)
target_link_libraries(redis-callers PUBLIC kvs-redis-restrictions PRIVATE kvs-flags)
if(LUA_FOUND)
  add_library(redis-protocol STATIC protocol/commands.c protocol/denials.c protocol/help.c protocol/index.c protocol/keys.c protocol/read.c protocol/write.c)
  target_link_libraries(redis-protocol PUBLIC kvs::sdk kvs-encodings PRIVATE kvs-flags)
endif()
