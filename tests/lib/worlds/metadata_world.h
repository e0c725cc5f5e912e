/* SPDX-License-Identifier: MIT
 *
 * A metadata state machine for tests, and functions for common operations. Nodes are "a", "b", ..;
 * incarnations are counted, so that every registration except a retry comes from another process.
 */
#ifndef TESTS_METADATA_WORLD_H
#define TESTS_METADATA_WORLD_H

#include "kvs/mock.h"
#include "machine/state.h"

struct metadata_world {
    struct kvs_mock *mock;
    struct meta_state s;
    uint64_t index;   /* of the last command */
    uint64_t value;   /* its result */
    uint64_t process; /* the last incarnation assigned */
    uint32_t rules;   /* the level of every command; 0: none, as before level 3 */
    uint64_t now_ms;  /* if not 0, the time of commands */
    char text[512];
};

void metadata_world_init(struct metadata_world *w);
void metadata_world_fini(struct metadata_world *w);
/* For cmocka: *state is a world. */
int metadata_setup(void **state);
int metadata_teardown(void **state);
#define assert_shape(w, partition, text) assert_string_equal(metadata_shape(w, partition), text)

/* Applies a command and returns its code. */
int metadata_run(struct metadata_world *w, const char *fmt, ...) KVS_PRINTF(2, 3);
/* Registers a new process of the node; clean: with the marker of its last epoch. */
int metadata_start(struct metadata_world *w, const char *node, const char *rack, int clean);
/* Registers the same process again. */
int metadata_again(struct metadata_world *w, const char *node);
int metadata_fence(struct metadata_world *w, const char *node);
/* Registers the nodes "a", "b", .., each in its own rack. */
void metadata_nodes(struct metadata_world *w, int count);
/* Creates table "t", with one partition unless `more` contains another number ("partitions":8). */
void metadata_table(struct metadata_world *w, int factor, int min_isr, const char *more);
struct meta_partition *metadata_partition(struct metadata_world *w, uint32_t partition);
/* The leader requests that ISR ("a,b") with correct epochs. Returns the result. */
int metadata_alter(struct metadata_world *w, uint32_t partition, const char *isr);
/* "leader|replicas|isr|elr|last known", such as "a|a,b,c|a,b||c"; leader "-": none. */
const char *metadata_shape(struct metadata_world *w, uint32_t partition);
uint64_t metadata_epoch(struct metadata_world *w, const char *node);

/* ---- random lives ---------------------------------------------------------------------------- */

struct metadata_life {
    uint64_t rng, seed;
    uint32_t step;
    char last[700]; /* the last command */
};

/* Prints seed, step and last command, and ends the program. */
void metadata_fail(const struct metadata_life *life, const char *what);
uint32_t metadata_dice(struct metadata_life *life, uint32_t sides);
/* "a" to "f" */
const char *metadata_name(uint32_t node);
/* Reads [SEEDS [FIRST]]. Nonzero: they are invalid, which was printed. */
int metadata_seeds(int argc, char **argv, uint64_t *seeds, uint64_t *first);
/* Fails unless the leader and the lists of a partition follow the rules. */
void metadata_check_partition(const struct metadata_life *life, const struct meta_state *s,
                              const struct meta_partition *p);

#endif
