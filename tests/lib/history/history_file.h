/* SPDX-License-Identifier: MIT
 *
 * Histories: a text file with the requests of clients and the responses they received, and the
 * rules that it must fulfil.
 *
 * One operation per line, with twelve words; the order of lines does not matter:
 *
 *   client begin end op key value expect outcome seen version place ttl
 *
 *   client   a number; a client does one thing at a time
 *   begin    monotonic nanoseconds; end: the same, or - (never answered)
 *   op       put | del | cas (put with If-Match or, if expect is nil, If-None-Match: *)
 *            get (from the leader, committed) | any (from any replica)
 *   key      a word
 *   value    the written value: a word, different in every operation; or -
 *   expect   cas: the value that must exist, nil for no item; or -
 *   outcome  ok | failed (the condition, or nothing to delete) | not_applied | unknown
 *   seen     get, any: the value or nil; put: new or old if known whether an item existed; or -
 *   version  <epoch>-<offset> of the item read or written; or -
 *   place    <partition>@<node that answered>; or -
 *   ttl      milliseconds after which the value expires; 0 never
 *
 * Lines that begin with # are comments; "! ns text" is a mark, such as the time of a fault. */
#ifndef KVS_TESTS_HISTORY_FILE_H
#define KVS_TESTS_HISTORY_FILE_H

#include <stdint.h>
#include <stdio.h>

#define HISTORY_NIL     0u /* ids of words */
#define HISTORY_NOTHING 1u
#define HISTORY_KEY_OPS 1000u
/* Difference between the clocks of server and client when an item expires. */
#define HISTORY_SLACK_NS 20000000ull

enum history_kind { HISTORY_PUT, HISTORY_DEL, HISTORY_CAS, HISTORY_GET, HISTORY_ANY };
enum history_outcome { HISTORY_OK, HISTORY_FAILED, HISTORY_NOT_APPLIED, HISTORY_UNKNOWN };
enum history_told { HISTORY_TOLD_NOTHING, HISTORY_TOLD_NEW, HISTORY_TOLD_OLD };

struct history_op {
    uint32_t client, line;
    uint64_t begin, end;
    enum history_kind kind;
    enum history_outcome outcome;
    uint32_t key, value, expect, seen; /* words */
    enum history_told told;
    uint64_t epoch, offset; /* if versioned */
    uint32_t versioned;
    uint32_t partition, node; /* node: a word; HISTORY_NOTHING: unknown */
    uint64_t ttl_ms;
    uint64_t slack_ns; /* HISTORY_SLACK_NS, unless the caller knows of worse clocks */
};

struct history {
    struct history_op *ops; /* [count], sorted by begin */
    uint32_t count;
    uint64_t mark; /* begin of the first mark; UINT64_MAX: there is none */
    char **words;
    uint32_t word_count;
    uint32_t *slots; /* hash table of words */
    uint32_t slot_count;
};

/* Returns 0, or -1 after printing a message with the line to `errors`. Several files can be added
 * to one history. */
int history_read(struct history *h, FILE *f, const char *name, FILE *errors);
void history_init(struct history *h);
void history_fini(struct history *h);

struct history_limits {
    uint64_t steps_max; /* maximum steps of the search, per key */
    uint32_t load_min;  /* acknowledged writes required before the first mark */
};

struct history_verdict {
    uint32_t violations, undecided; /* undecided: number of keys */
    uint32_t keys, acknowledged, unknown, not_applied;
    uint64_t steps;
    int light; /* fewer than load_min acknowledged writes before the mark: proves nothing */
};

/* Runs all the checks below and explains each violation on `out`. */
void history_check(const struct history *h, const struct history_limits *limits,
                   struct history_verdict *ret, FILE *out);

/* Each returns the number of violations. */
uint32_t history_check_keys(const struct history *h, const struct history_limits *limits,
                            struct history_verdict *ret, FILE *out); /* invariants 1, 2, 9 */
uint32_t history_check_sessions(const struct history *h, FILE *out); /* invariants 3, 9 */
uint32_t history_check_versions(const struct history *h, FILE *out); /* invariants 1, 5, 6 */

#endif
