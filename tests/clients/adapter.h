/* SPDX-License-Identifier: MIT
 *
 * What adapter.c and adapter.cc share. */
#ifndef ADAPTER_H
#define ADAPTER_H

#include <jansson.h>

#include "kvs/client.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Convert to the form that the suite compares. */
json_t *shown_error(const struct kvs_result *r);
json_t *shown_value(const struct kvs_item *item);
/* The same for the result of the operation in `words`. */
json_t *shown_result(const struct kvs_result *r, const json_t *words);
/* Parses "1h" or "50ms" in a member of `more`. */
uint64_t duration_ms(const json_t *more, const char *name, uint64_t otherwise);
json_t *run_all(struct kvs_client *c, const json_t *calls);
/* Makes the calls that follow the first word. */
json_t *together(struct kvs_client *c, const json_t *words);
/* The same with another client, without their results. */
void meanwhile(const json_t *words);
/* The first sum in the JSON of statistics, as text. */
json_t *shown_sum(struct kvs_slice json);

/* Makes a call with kvs/client.hpp. Returns NULL if that has no such call or option: a program in
 * C++ then uses kvs/client.h, too. */
json_t *run_in_cxx(struct kvs_client *c, const json_t *words);

#ifdef __cplusplus
}
#endif

#endif
