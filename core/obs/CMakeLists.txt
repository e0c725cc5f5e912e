# SPDX-License-Identifier: MIT
target_sources(kvs-core PRIVATE log.c metrics.c panic.c)
