/* SPDX-License-Identifier: MIT
 *
 * Fibers; see fiber.h. The sanitizers are told of each change of the stack. */
#define _GNU_SOURCE /* MAP_ANONYMOUS, MAP_STACK */
#include "fiber.h"

#include <stdint.h>
#include <sys/mman.h>

#include "kvs/error.h"

#if defined(__has_feature)
#define HAS_FEATURE(name) __has_feature(name)
#else
#define HAS_FEATURE(name) 0
#endif
#if defined(__SANITIZE_ADDRESS__) || HAS_FEATURE(address_sanitizer)
#include <sanitizer/asan_interface.h>
#define WITH_ASAN(statement) statement
#else
#define WITH_ASAN(statement)
#endif
#if defined(__SANITIZE_THREAD__) || HAS_FEATURE(thread_sanitizer)
#include <sanitizer/tsan_interface.h>
#define WITH_TSAN(statement) statement
#else
#define WITH_TSAN(statement)
#endif

#define STACK_SIZE ((size_t)8 << 20)  /* like that of a thread; only what is used takes memory */
#define GUARD_SIZE ((size_t)64 << 10) /* at least a page */

/* Continues on the other side, and returns when that comes back. AddressSanitizer warns of
 * swapcontext, even if it is told. */
static void change(struct fiber_side *from, struct fiber_side *to, int is_last)
{
    volatile int is_back = 0;
    WITH_ASAN(void *frames = NULL;)

    (void)is_last;
    (void)getcontext(&from->context);
    if (!is_back) {
        is_back = 1;
        WITH_ASAN(
            __sanitizer_start_switch_fiber(is_last ? NULL : &frames, to->stack, to->stack_size);)
        WITH_TSAN(__tsan_switch_to_fiber(to->threads, 0);)
        (void)setcontext(&to->context);
    }
    WITH_ASAN(__sanitizer_finish_switch_fiber(frames, &to->stack, &to->stack_size);)
}

/* makecontext passes only arguments of the size of an int. */
static void enter(unsigned high, unsigned low)
{
    uintptr_t address = (uintptr_t)((uint64_t)high << 32 | low);
    struct fiber *f = (struct fiber *)address; /* NOLINT(performance-no-int-to-ptr) */

    WITH_ASAN(__sanitizer_finish_switch_fiber(NULL, &f->caller.stack, &f->caller.stack_size);)
    f->run(f);
    f->has_ended = 1;
    change(&f->own, &f->caller, 1);
}

int fiber_init(struct fiber *f, void (*run)(struct fiber *f))
{
    char *memory = mmap(NULL, GUARD_SIZE + STACK_SIZE, PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    uint64_t address = (uintptr_t)f;

    if (memory == MAP_FAILED) {
        return KVS_ENOMEM;
    }
    (void)mprotect(memory, GUARD_SIZE, PROT_NONE);
    *f = (struct fiber){.own = {.stack = memory + GUARD_SIZE, .stack_size = STACK_SIZE},
                        .run = run,
                        .memory = memory};
    (void)getcontext(&f->own.context);
    f->own.context.uc_stack.ss_sp = f->memory + GUARD_SIZE;
    f->own.context.uc_stack.ss_size = STACK_SIZE;
    f->own.context.uc_link = NULL;
    makecontext(&f->own.context, (void (*)(void))enter, 2, (unsigned)(address >> 32),
                (unsigned)address);
    WITH_TSAN(f->own.threads = __tsan_create_fiber(0);)
    return 0;
}

void fiber_fini(struct fiber *f)
{
    WITH_TSAN(__tsan_destroy_fiber(f->own.threads);)
    WITH_ASAN(__asan_unpoison_memory_region(f->memory + GUARD_SIZE, STACK_SIZE);)
    (void)munmap(f->memory, GUARD_SIZE + STACK_SIZE);
}

int fiber_resume(struct fiber *f)
{
    WITH_TSAN(f->caller.threads = __tsan_get_current_fiber();)
    change(&f->caller, &f->own, 0);
    return f->has_ended;
}

void fiber_yield(struct fiber *f)
{
    change(&f->own, &f->caller, 0);
}
