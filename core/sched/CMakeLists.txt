# SPDX-License-Identifier: MIT
target_sources(kvs-core PRIVATE clock.c handles.c load.c loop.c plan.c queue.c round.c wake.c)
if(KVS_SANITIZE STREQUAL "tsan")
  target_sources(kvs-core INTERFACE tsan.c) # into each program: from an archive, the linker would not take it
endif()
