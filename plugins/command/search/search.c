/* SPDX-License-Identifier: MIT
 *
 * command-search: the plugin. It passes each step to the function for its command; see search.h. */
#include "commands/commands.h"

const struct kvs_mem_tag search_memory = {"command.search"};
const struct kvs_mem_tag step_memory = {"command.search.steps"};

static const struct {
    later_step_fn *scan, *merge, *finish; /* merge may be NULL */
} ACTIONS[ACTION_END] = {
    [ACTION_ANNOUNCE] = {announce_scan, NULL, announce_finish},
    [ACTION_DELETE] = {delete_scan, NULL, delete_finish},
    [ACTION_COUNT] = {count_scan, count_merge, count_finish},
    [ACTION_SEARCH] = {search_scan, search_merge, search_finish},
    [ACTION_MEASURE] = {measure_scan, measure_merge, measure_finish},
    [ACTION_FETCH] = {search_scan, search_merge, fetch_finish},
    [ACTION_REMIND] = {remind_scan, NULL, announce_finish},
};

/* The results of the steps are ignored here: one that fails has said so to the host. */

static void first_step(void *self, struct kvs_command_call *c, first_step_fn *run)
{
    struct catalog catalog;
    struct step s;

    step_begin(&s, self, c);
    if (catalog_read(&s, &catalog)) {
        (void)run(&s, &catalog);
    }
    step_end(&s);
}

static void on_scan(void *self, struct kvs_command_call *c)
{
    struct plan plan;
    struct step s;

    step_begin(&s, self, c);
    s.is_slice = 1;
    if (plan_read(&s, &plan)) {
        state_follow(&s, plan.census);
        (void)ACTIONS[plan.action].scan(&s, &plan);
    }
    step_end(&s);
}

static void on_merge(void *self, struct kvs_command_call *c)
{
    struct plan plan;
    struct step s;

    step_begin(&s, self, c);
    if (plan_read(&s, &plan) && ACTIONS[plan.action].merge != NULL) {
        (void)ACTIONS[plan.action].merge(&s, &plan);
    }
    step_end(&s);
}

static void on_finish(void *self, struct kvs_command_call *c)
{
    struct plan plan;
    struct step s;

    step_begin(&s, self, c);
    if (plan_read(&s, &plan)) {
        (void)ACTIONS[plan.action].finish(&s, &plan);
    }
    step_end(&s);
}

static void ft_create(void *self, struct kvs_command_call *c)
{
    first_step(self, c, create_run);
}

static void ft_dropindex(void *self, struct kvs_command_call *c)
{
    first_step(self, c, drop_run);
}

static void ft_info(void *self, struct kvs_command_call *c)
{
    first_step(self, c, info_run);
}

static void ft_list(void *self, struct kvs_command_call *c)
{
    first_step(self, c, list_run);
}

static void ft_search(void *self, struct kvs_command_call *c)
{
    first_step(self, c, search_run);
}

/* Other commands of the family, such as FT.AGGREGATE, stay unknown. Clients that ask COMMAND what
 * the server can do must not be told that it has them. */
static const struct kvs_command ROWS[] = {
    {"ft.create", -2, 0, 0, 0, KVS_COMMAND_ADDS, ft_create},
    {"ft.dropindex", -2, 0, 0, 0, KVS_COMMAND_FREES, ft_dropindex},
    {"ft.info", 2, 0, 0, 0, KVS_COMMAND_READS, ft_info},
    {"ft._list", -1, 0, 0, 0, KVS_COMMAND_READS, ft_list},
    {"ft.search", -3, 0, 0, 0, KVS_COMMAND_READS, ft_search},
};

/* Some libraries refuse a version below 2.6. From 8 on, they expect commands that kvs lacks. */
static void names_tell(void *self, struct kvs_command_names *names)
{
    (void)self;
    names->version = 21005;
}

static const struct kvs_command_ops ops = {
    KVS_COMMANDS(ROWS),
    .names = names_tell,
    .example = "HSET item:1 name 'Red shoes' kind shoe price 30 at 10,50 v abcd\n"
               "SET doc:1 '{\"name\":\"Blue hats\",\"tags\":[\"a\",\"b\"]}'\n"
               "FT.CREATE items PREFIX 1 item: SCHEMA name TEXT kind TAG price NUMERIC at GEO "
               "v VECTOR FLAT 6 TYPE INT8 DIM 4 DISTANCE_METRIC L2\n"
               "FT.CREATE docs ON JSON SCHEMA $.name AS name TEXT $.tags[*] AS tags TAG\n"
               "FT.SEARCH items 'shoe @kind:{shoe} @price:[10 50]' SORTBY name LIMIT 0 5\n"
               "FT.SEARCH items '@at:[10 50 1 km]=>[KNN 1 @v $v]' PARAMS 2 v abcd DIALECT 2\n"
               "FT.SEARCH docs 'hat -@tags:{c}' RETURN 1 name WITHSCORES\n"
               "FT.INFO items\n"
               "FT._LIST\n"
               "FT.DROPINDEX docs DD\n",
    .scan = on_scan,
    .merge = on_merge,
    .finish = on_finish,
    .open = state_open,
    .close = state_close,
    .upkeep = state_upkeep,
    .changed = state_changed,
    .memory = &search_memory,
    .reminder = "FT._LIST _REMIND",
};

static int search_init(const struct kvs_host *host, const void *conf, void **ret_self,
                       struct kvs_error *err)
{
    struct search *search = kvs_xcalloc(host, &step_memory, sizeof *search);

    (void)err;
    search->host = host;
    search->settings = conf;
    search->zero_ns = host->now_ms(host->ctx) * 1000000 - kvs_mono_ns(host);
    *ret_self = search;
    return 0;
}

static int search_start(void *self, struct kvs_error *err)
{
    struct search *search = self;
    int rc = search->host->queue_new(search->host->ctx, "search-free", 0, &search->queue, err);

    atomic_store_explicit(&search->is_running, rc == 0, memory_order_release);
    return rc;
}

/* The queue is freed only after the loops have ended, because one may be about to submit work. */
static void search_stop(void *self)
{
    struct search *search = self;

    atomic_store_explicit(&search->is_running, 0, memory_order_release);
}

static void search_fini(void *self)
{
    struct search *search = self;

    if (search->queue != NULL) {
        search->host->queue_free(search->host->ctx, search->queue);
    }
    kvs_free(search->host, &step_memory, search, sizeof *search);
}

static const struct kvs_opt options[] = {
    {"results_max", KVS_OPT_INT, 0, "10000", 1, 1000000, offsetof(struct settings, results_max),
     NULL, "The most documents that a search may return, including those that LIMIT skips."},
    KVS_OPTS_END,
};

KVS_PLUGIN(.kind = KVS_KIND_COMMAND, .caps = KVS_CAP_ANY_THREAD, .name = "search",
           .version = "1.0.0",
           .summary = "search in hashes and JSON documents for Redis clients: FT.SEARCH and others",
           .opts = options, .conf_size = sizeof(struct settings), .ops = &ops, .init = search_init,
           .start = search_start, .stop = search_stop, .fini = search_fini);
