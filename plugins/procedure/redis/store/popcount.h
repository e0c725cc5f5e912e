/* SPDX-License-Identifier: MIT */
#ifndef REDIS_POPCOUNT_H
#define REDIS_POPCOUNT_H

#include <stdint.h>

/* Counts the bits that are set in words of 8 bytes, which need not be aligned. */
uint64_t popcount_words(const char *bytes, uint64_t words);

#endif
