# SPDX-License-Identifier: MIT
target_sources(kvs-core PRIVATE login.c openapi.c recorder.c verbs.c)
