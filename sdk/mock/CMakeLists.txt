# SPDX-License-Identifier: MIT
add_library(kvs-mock STATIC mock.c registry.c memory.c disk.c faults.c crash.c request.c ask.c waits.c
  process.c partition.c command.c command_steps.c)
target_link_libraries(kvs-mock PUBLIC kvs::sdk PRIVATE $<BUILD_INTERFACE:kvs-flags>)
set_target_properties(kvs-mock PROPERTIES EXPORT_NAME mock)
add_library(kvs::mock ALIAS kvs-mock)
