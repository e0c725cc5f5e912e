/* SPDX-License-Identifier: MIT
 *
 * What the clients of this server have done, for INFO; see server.h.
 *
 * Each loop counts in its hub, and INFO adds them up. The time of a command is what its client has
 * waited, commit included; the commands of one frame share it equally. */
#include <inttypes.h>

#include "kvs/batch.h"
#include "server.h"

#define NAME_SHOWN 32u /* bytes of an unknown command in the log */

/* Scripts can make up other codes, which may contain data. Those count only in the total. */
static const char *const CODES[ERROR_CODE_COUNT + 1] = {
    "BUSYGROUP", "BUSYKEY", "CROSSSLOT", "ERR",       "EXECABORT", "INVALIDOBJ", "LOADING",
    "MISCONF",   "NOAUTH",  "NOGROUP",   "NOPERM",    "NOPROTO",   "NOREPLICAS", "NOSCRIPT",
    "NOTBUSY",   "OOM",     "UNBLOCKED", "WRONGPASS", "WRONGTYPE", NULL};

static uint64_t value_of(const _Atomic uint64_t *counter)
{
    return atomic_load_explicit(counter, memory_order_relaxed);
}

/* Adds up a counter of all hubs. It is given as that of the first. */
static uint64_t total_of(const struct resp *r, const _Atomic uint64_t *first)
{
    size_t at = (uintptr_t)first - (uintptr_t)r->hubs[0];
    uint64_t sum = 0;

    for (uint32_t i = 0; i < r->hub_count; i++) {
        sum += value_of((const _Atomic uint64_t *)(const void *)((const char *)r->hubs[i] + at));
    }
    return sum;
}

/* The same since CONFIG RESETSTAT. */
static uint64_t sum_of(const struct resp *r, const _Atomic uint64_t *first)
{
    size_t at = (uintptr_t)first - (uintptr_t)&r->hubs[0]->stats;
    uint64_t before =
        value_of((const _Atomic uint64_t *)(const void *)((const char *)&r->uncounted + at));
    uint64_t sum = total_of(r, first);

    return sum > before ? sum - before : 0;
}

static void reset(const struct resp *r, _Atomic uint64_t *uncounted, const _Atomic uint64_t *first)
{
    atomic_store_explicit(uncounted, total_of(r, first), memory_order_relaxed);
}

void stats_reset(struct resp *r)
{
    const struct stats *s = &r->hubs[0]->stats;
    struct stats *to = &r->uncounted;

    for (uint32_t i = 0; i < TOTAL_COUNT; i++) {
        reset(r, &to->totals[i], &s->totals[i]);
    }
    for (uint32_t i = 0; i < ERROR_CODE_COUNT; i++) {
        reset(r, &to->errors[i], &s->errors[i]);
    }
    for (uint32_t id = 0; id < COMMAND_COUNT + r->commands.added_count; id++) {
        reset(r, &to->commands[id].calls, &s->commands[id].calls);
        reset(r, &to->commands[id].ns, &s->commands[id].ns);
        reset(r, &to->commands[id].rejected, &s->commands[id].rejected);
        reset(r, &to->commands[id].failed, &s->commands[id].failed);
    }
}

/* ---- counting -------------------------------------------------------------------------------- */

void stats_command(struct conn *c, const struct command *command, uint64_t ns)
{
    struct stats *s = &c->hub->stats;

    counter_add(&s->totals[TOTAL_COMMANDS], 1);
    counter_add(&s->commands[command->id].calls, 1);
    counter_add(&s->commands[command->id].ns, ns);
}

uint32_t stats_commands(struct conn *c, const struct kvs_buf *rows, size_t len, uint64_t ns_each)
{
    const struct row *all = (const void *)rows->ptr;
    uint32_t count = 0;

    for (; count < rows->len / sizeof *all && all[count].at < len; count++) {
        stats_command(c, all[count].command, ns_each);
    }
    c->hub->host->metric_add(c->hub->host->ctx, c->hub->resp->executed, count);
    return count;
}

void stats_error(struct conn *c, const struct command *command, struct kvs_slice error,
                 int was_executed)
{
    int code = kvs_word_index(kvs_list_next(&error, ' '), CODES);
    struct stats *s = &c->hub->stats;

    counter_add(&s->totals[TOTAL_ERRORS], 1);
    if (code >= 0) {
        counter_add(&s->errors[code], 1);
    }
    if (command != NULL) {
        counter_add(was_executed ? &s->commands[command->id].failed
                                 : &s->commands[command->id].rejected,
                    1);
    }
}

void stats_note(struct conn *c, struct kvs_slice body)
{
    struct kvs_reader r = kvs_read_begin(body);
    struct kvs_slice name = kvs_read_sized(&r);

    stats_error(c, command_find(&c->hub->resp->commands, name), r.rest, 1);
}

void stats_sweep(struct stats *s)
{
    for (uint32_t i = 0; i < TOTAL_COUNT; i++) {
        uint64_t now = value_of(&s->totals[i]);

        atomic_store_explicit(&s->rates[i], now - s->swept[i], memory_order_relaxed);
        s->swept[i] = now;
    }
}

/* ---- sections of INFO ------------------------------------------------------------------------ */

static void totals_write(const struct resp *r, struct kvs_buf *b)
{
    static const char *const NAMES[TOTAL_COUNT] = {[TOTAL_ACCEPTED] = "total_connections_received",
                                                   [TOTAL_COMMANDS] = "total_commands_processed",
                                                   [TOTAL_INPUT] = "total_net_input_bytes",
                                                   [TOTAL_OUTPUT] = "total_net_output_bytes",
                                                   [TOTAL_REJECTED] = "rejected_connections",
                                                   [TOTAL_ERRORS] = "total_error_replies",
                                                   [TOTAL_READS] = "total_reads_processed",
                                                   [TOTAL_WRITES] = "total_writes_processed"};
    const struct stats *s = &r->hubs[0]->stats;

    kvs_buf_append_str(b, "# Stats\r\n");
    for (uint32_t i = 0; i < TOTAL_COUNT; i++) {
        kvs_buf_printf(b, "%s:%" PRIu64 "\r\n", NAMES[i], sum_of(r, &s->totals[i]));
    }
    kvs_buf_printf(b,
                   "instantaneous_ops_per_sec:%" PRIu64 "\r\ninstantaneous_input_kbps:%.2f\r\n"
                   "instantaneous_output_kbps:%.2f\r\n",
                   sum_of(r, &s->rates[TOTAL_COMMANDS]),
                   (double)sum_of(r, &s->rates[TOTAL_INPUT]) / 1024,
                   (double)sum_of(r, &s->rates[TOTAL_OUTPUT]) / 1024);
}

void stats_write(const struct resp *r, struct kvs_buf *b)
{
    const struct stats *s = &r->hubs[0]->stats;

    totals_write(r, b);
    kvs_buf_append_str(b, "# Commandstats\r\n");
    for (uint32_t i = 0; i < r->commands.count; i++) {
        uint32_t id = r->commands.all[i]->id;
        uint64_t calls = sum_of(r, &s->commands[id].calls);
        uint64_t rejected = sum_of(r, &s->commands[id].rejected);
        uint64_t us = calls == 0 ? 0 : sum_of(r, &s->commands[id].ns) / 1000;

        if (calls + rejected > 0) {
            kvs_buf_printf(b,
                           "cmdstat_%s:calls=%" PRIu64 ",usec=%" PRIu64 ",usec_per_call=%.2f,"
                           "rejected_calls=%" PRIu64 ",failed_calls=%" PRIu64 "\r\n",
                           r->commands.all[i]->name, calls, us,
                           calls == 0 ? 0 : (double)us / (double)calls, rejected,
                           sum_of(r, &s->commands[id].failed));
        }
    }
    kvs_buf_append_str(b, "# Errorstats\r\n");
    for (uint32_t i = 0; i < ERROR_CODE_COUNT; i++) {
        uint64_t count = sum_of(r, &s->errors[i]);

        if (count > 0) {
            kvs_buf_printf(b, "errorstat_%s:count=%" PRIu64 "\r\n", CODES[i], count);
        }
    }
}

/* Makes a name fit for the log. Returns 0 if it was logged recently with this `seed`. */
static int name_is_news(struct hub *hub, uint32_t seed, struct kvs_slice name,
                        char shown[NAME_SHOWN + 1])
{
    size_t len = name.len < NAME_SHOWN ? name.len : NAME_SHOWN;
    uint32_t sum, *last;

    for (size_t i = 0; i < len; i++) {
        shown[i] =
            (char)(name.ptr[i] > ' ' && name.ptr[i] < 127 && name.ptr[i] != '\'' ? name.ptr[i]
                                                                                 : '?');
    }
    shown[len] = '\0';
    sum = kvs_crc32c(seed, shown, len);
    last = &hub->logged[sum % NAMES_LOGGED];
    if (*last == sum) {
        return 0;
    }
    *last = sum;
    return 1;
}

void unknown_count(struct conn *c, struct kvs_slice name)
{
    const struct kvs_host *host = c->hub->host;
    char shown[NAME_SHOWN + 1];

    host->metric_add(host->ctx, c->hub->resp->unknown, 1);
    if (name_is_news(c->hub, 0, name, shown)) {
        KVS_LOG(host, KVS_LOG_WARN, "unknown_command",
                "name='%s' peer=%s effect='the client gets an error, which it may hide'", shown,
                c->peer);
    }
}

void cross_slot_count(const struct call *call, struct kvs_slice name)
{
    const struct kvs_host *host = call->hub->host;
    char shown[NAME_SHOWN + 1];

    host->metric_add(host->ctx, call->hub->resp->cross_slot, 1);
    if (name_is_news(call->hub, 1 + call->database, name, shown)) {
        KVS_LOG(host, KVS_LOG_WARN, "cross_slot",
                "table=%s command=%s peer=%s effect='with slots: on, it fails with CROSSSLOT'",
                call->table, shown, call->conn->peer);
    }
}

void local_unknown(const struct local *l)
{
    char name[SUBCOMMAND_SIZE];

    if (!reply_help(l->out, l->command, l->argv, l->argc)) {
        unknown_count(l->conn, reply_unknown_subcommand(l->out, l->command, l->argv[1], name));
    }
}
