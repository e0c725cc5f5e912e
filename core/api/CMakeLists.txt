# SPDX-License-Identifier: MIT
target_sources(kvs-core PRIVATE router.c admission.c arguments.c commands.c request.c forward.c relay.c sample.c)
