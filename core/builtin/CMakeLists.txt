# SPDX-License-Identifier: MIT
target_sources(kvs-core PRIVATE history.c login.c openapi.c recorder.c verbs.c)
