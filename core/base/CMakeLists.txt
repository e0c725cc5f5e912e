# SPDX-License-Identifier: MIT
target_sources(kvs-core PRIVATE budget.c credentials.c groups.c huge.c mem.c notify.c pages.c processors.c)
