/* SPDX-License-Identifier: MIT
 *
 * What kvsd knows about its process and its operator, of which the mock has neither. It answers as
 * a server without a memory limit, tokens or findings does, and forgets what it is told. */
#include "kvs/budget.h"
#include "kvs/support.h"
#include "mock_private.h"

/* ---- threads and reports --------------------------------------------------------------------- */

/* All fake time counts as work. */
static uint64_t mock_processor_ns(void *ctx)
{
    return kvs_mono_ns(&((struct kvs_mock *)ctx)->host);
}

static uint32_t mock_loop_load(void *ctx, uint32_t loop)
{
    (void)ctx;
    (void)loop;
    return KVS_LOOP_HAS_ENOUGH;
}

static uint32_t mock_loop_thread(void *ctx, uint32_t loop)
{
    (void)ctx;
    (void)loop;
    return 0;
}

static void text_ignore(void *ctx, const char *text)
{
    (void)ctx;
    (void)text;
}

static void mock_count_commands(void *ctx, const struct kvs_commands *commands)
{
    (void)ctx;
    (void)commands;
}

static void mock_count_items(void *ctx, struct kvs_request *req, const struct kvs_items *items)
{
    (void)ctx;
    (void)req;
    (void)items;
}

static int mock_has_token(void *ctx, struct kvs_slice name)
{
    (void)ctx;
    (void)name;
    return 0;
}

static void mock_checkup(void *ctx, struct kvs_buf *out)
{
    (void)ctx;
    kvs_buf_append_str(out, "{}");
}

static void mock_finding(void *ctx, const struct kvs_finding *finding)
{
    (void)ctx;
    (void)finding;
}

static void mock_remember(void *ctx, const char *name, const char *value)
{
    (void)ctx;
    (void)name;
    (void)value;
}

static int mock_tokens_set(void *ctx, uint64_t version, struct kvs_slice text)
{
    (void)ctx;
    (void)version;
    (void)text;
    return 0;
}

static void mock_tables_each(void *ctx, void (*fn)(void *arg, const char *tables), void *arg)
{
    (void)ctx;
    (void)fn;
    (void)arg;
}

/* ---- memory ---------------------------------------------------------------------------------- */

static uint64_t mock_memory_used(void *ctx, const struct kvs_mem_tag *tag)
{
    (void)ctx;
    (void)tag;
    return 0;
}

static uint64_t mock_memory_max(void *ctx)
{
    return ((struct kvs_mock *)ctx)->host.memory_max_bytes;
}

static void mock_memory_expect(void *ctx, uint64_t bytes)
{
    (void)ctx;
    (void)bytes;
}

static uint32_t budget_reserve(uint32_t use, uint64_t from, uint64_t to, uint64_t other_bytes)
{
    (void)use;
    (void)from;
    (void)to;
    (void)other_bytes;
    return KVS_LACK_NONE;
}

static void budget_count(uint32_t use, uint64_t from, uint64_t to)
{
    (void)use;
    (void)from;
    (void)to;
}

static uint64_t budget_taken(uint32_t use)
{
    (void)use;
    return 0;
}

static uint64_t budget_capacity(uint32_t use)
{
    (void)use;
    return UINT64_MAX;
}

static uint32_t budget_lack(void)
{
    return KVS_LACK_NONE;
}

static void budget_limit_set(uint64_t bytes, struct kvs_held (*held)(void *arg), void *arg)
{
    (void)bytes;
    (void)held;
    (void)arg;
}

static uint64_t budget_held_max(void)
{
    return 0;
}

void kvs_mock_budget_init(struct kvs_budget *budget, struct kvs_host *host)
{
    *budget = (struct kvs_budget){.size = sizeof *budget,
                                  .reserve = budget_reserve,
                                  .count = budget_count,
                                  .taken = budget_taken,
                                  .capacity = budget_capacity,
                                  .lack = budget_lack,
                                  .limit_set = budget_limit_set,
                                  .held_max = budget_held_max,
                                  .input = host,
                                  .output = host,
                                  .output_first = host};
    host->budget = budget;
}

void mock_process_fill(struct kvs_mock *m)
{
    m->host.processor_ns = mock_processor_ns;
    m->host.loop_load = mock_loop_load;
    m->host.loop_thread = mock_loop_thread;
    m->host.reload_on_change = text_ignore;
    m->host.refilling_set = text_ignore;
    m->host.count_commands = mock_count_commands;
    m->host.checkup = mock_checkup;
    m->host.finding = mock_finding;
    m->host.remember = mock_remember;
    m->host.tokens_set = mock_tokens_set;
    m->host.tables_each = mock_tables_each;
    m->host.count_items = mock_count_items;
    m->host.has_token = mock_has_token;
    m->host.memory_used = mock_memory_used;
    m->host.memory_max = mock_memory_max;
    m->host.memory_expect = mock_memory_expect;
    kvs_mock_budget_init(&m->budget, &m->host);
}
