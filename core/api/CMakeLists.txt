# SPDX-License-Identifier: MIT
target_sources(kvs-core PRIVATE router.c arguments.c request.c forward.c openapi.c sample.c)
