# SPDX-License-Identifier: MIT
if(NOT LUA_FOUND)
  return()
endif()

add_library(redis-protocol STATIC protocol/commands.c protocol/keys.c protocol/read.c protocol/write.c)
target_include_directories(redis-protocol PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(redis-protocol PUBLIC kvs::sdk PRIVATE kvs-flags)

kvs_plugin(KIND procedure NAME redis
  SOURCES redis.c frames.c call.c store/cleaner.c store/collection.c store/string.c store/types.c store/values.c
    store/waiters.c store/walk.c store/topics.c store/lines.c store/block.c store/packer.c store/sort.c store/spread.c store/popcount.c
    commands/algebra.c commands/bits.c commands/blocking.c commands/channels.c commands/glob.c
    commands/hashes.c commands/keys.c commands/lists.c commands/ranges.c commands/scan.c commands/server.c
    commands/sets.c commands/streams.c commands/strings.c commands/zsets.c
    commands/consumers.c commands/groups.c commands/hyperloglog.c commands/xinfo.c commands/xread.c
    questions.c commands/info.c store/drafts.c store/uses.c lua/functions.c lua/register.c
    commands/intents.c commands/changes.c commands/notifications.c commands/outbox.c commands/tracking.c
    lua/calls.c lua/interpreter.c lua/msgpack.c lua/patterns.c lua/sandbox.c lua/scripts.c lua/struct.c
  LIBS redis-protocol PkgConfig::LUA PkgConfig::GNUTLS PkgConfig::XXHASH m)
