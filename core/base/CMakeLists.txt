# SPDX-License-Identifier: MIT
target_sources(kvs-core PRIVATE groups.c mem.c notify.c pages.c processors.c)
