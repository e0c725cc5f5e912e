# SPDX-License-Identifier: MIT
target_sources(kvs-core PRIVATE load.c loop.c queue.c wake.c)
