/* SPDX-License-Identifier: MIT
 *
 * A function that runs on a stack of its own, on the thread that resumes it. */
#ifndef STORAGE_FIBER_H
#define STORAGE_FIBER_H

#include <stddef.h>
#include <ucontext.h>

struct fiber_side {
    ucontext_t context;
    /* For the sanitizers. */
    const void *stack;
    size_t stack_size;
    void *threads;
};

struct fiber {
    struct fiber_side own, caller;
    void (*run)(struct fiber *f);
    char *memory;
    int has_ended;
};

/* Returns 0 or KVS_ENOMEM. The function starts with the first fiber_resume. */
int fiber_init(struct fiber *f, void (*run)(struct fiber *f));
/* Only after the function has returned. */
void fiber_fini(struct fiber *f);
/* Runs the function until it yields or returns. Returns 1 if it has returned. */
int fiber_resume(struct fiber *f);
void fiber_yield(struct fiber *f);

#endif
