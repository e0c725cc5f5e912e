/* SPDX-License-Identifier: MIT
 *
 * Numbered calls, as the Redis transport sends them (struct kvs_sequence); see cluster.h.
 *
 * Each process of a storage server is a sender with several lanes. A lane moves one unit at a time
 * to an account of its own, and repeats the call until it succeeds, sometimes even afterwards. So
 * each response must be exactly the number of the lane's calls. */
#include <inttypes.h>

#include "cluster.h"
#include "kvs/transport.h"

#define LANES    2u
#define TILLS    2u /* partition keys */
#define THINK_MS 150u
#define LOST_MS  35000u /* a forwarded call that was lost ends only with its timeout */

struct lane {
    struct sender *sender;
    struct kvs_sequence sequence; /* number 0: no call is open */
    uint64_t calls;               /* for its account, with the open one */
    char till[8], body[48];
};

struct sender {
    struct node *node;
    uint32_t life;
    uint64_t id, last_number;
    struct lane lanes[LANES];
};

struct numbers {
    struct sender *senders[NODE_MAX];
    uint32_t is_running;
    uint64_t accounts, repeated;
};

static void send(void *lane);

/* Also after a call whose outcome will never be known. */
static void account_open(struct lane *l)
{
    struct numbers *all = l->sender->node->world->numbers;

    (void)snprintf(l->body, sizeof l->body, "from to%" PRIu64 " 1", ++all->accounts);
    l->calls = 0;
}

static void judge(struct lane *l, struct kvs_slice reply)
{
    struct world *w = l->sender->node->world;
    uint64_t count = 0;

    (void)kvs_list_next(&reply, ' ');
    (void)kvs_u64_parse(kvs_list_next(&reply, '\n'), &count);
    if (count != l->calls) {
        world_fail(w, "%s: call %" PRIu64 " of '%s' has found that %" PRIu64 " have run",
                   l->sender->node->id, l->calls, l->body, count);
    }
}

static void on_answer(void *arg, const struct kvs_mock_answer *a)
{
    struct lane *l = arg;
    struct world *w = l->sender->node->world;

    if (w->has_forked) {
        return;
    }
    if (w->conf->verbose > 1) {
        world_tell(w, "%s: call %" PRIu64 " of '%s': %u %.*s", l->sender->node->id, l->calls,
                   l->body, a->status, (int)a->body.len, a->body.ptr);
    }
    if (a->status == 200) {
        judge(l, a->body);
    } else if (a->status < 500 && a->status != 421 && a->status != 429) {
        world_fail(w, "%s: a numbered call gets %.*s", l->sender->node->id, (int)a->body.len,
                   a->body.ptr);
    }
    if (l->sequence.is_repeatable && (a->status != 200 || world_random(w, 8) == 0)) {
        l->sequence.is_repeated = 1;
        w->numbers->repeated++;
    } else {
        l->sequence.number = 0;
        if (a->status != 200) {
            account_open(l);
        }
    }
    world_after(w, world_random(w, THINK_MS * MS), send, l);
}

static uint64_t floor_of(const struct sender *s)
{
    uint64_t lowest = UINT64_MAX;

    for (const struct lane *l = s->lanes; l < s->lanes + LANES; l++) {
        lowest =
            l->sequence.number != 0 && l->sequence.number < lowest ? l->sequence.number : lowest;
    }
    return lowest;
}

static int lives(const struct sender *s)
{
    return s != NULL && s->node->up && !s->node->stopping && s->node->life == s->life;
}

static void send(void *lane)
{
    struct lane *l = lane;
    struct sender *s = l->sender;
    const char *params[] = {"table",         "tills", "procedure", "transfer",
                            "partition_key", l->till, NULL};

    if (!lives(s) || (l->sequence.number == 0 && !s->node->world->numbers->is_running)) {
        return;
    }
    if (l->sequence.number == 0) {
        l->sequence = (struct kvs_sequence){.sender = s->id, .number = ++s->last_number};
        l->calls++;
    }
    l->sequence.floor = floor_of(s);
    (void)kvs_mock_ask_numbered(s->node->mock,
                                &(struct kvs_mock_ask){.method = "procedures.run",
                                                       .params = params,
                                                       .body = kvs_slice_str(l->body),
                                                       .content_type = "text/plain",
                                                       .cb = on_answer,
                                                       .arg = l},
                                &l->sequence, NULL);
}

static void senders_renew(void *world)
{
    struct world *w = world;

    for (uint32_t i = w->conf->metadata_count; i < w->node_count; i++) {
        struct sender *s = w->numbers->senders[i];

        if (lives(s) || !node_ready(&w->nodes[i])) {
            continue;
        }
        s = w->numbers->senders[i] = world_alloc(sizeof *s);
        *s = (struct sender){
            .node = &w->nodes[i], .life = w->nodes[i].life, .id = 1 + world_random(w, INT64_MAX)};
        for (uint32_t k = 0; k < LANES; k++) {
            s->lanes[k].sender = s;
            (void)snprintf(s->lanes[k].till, sizeof s->lanes[k].till, "bank%u",
                           (uint32_t)world_random(w, TILLS));
            account_open(&s->lanes[k]);
            send(&s->lanes[k]);
        }
    }
    if (w->numbers->is_running) {
        world_after(w, 200 * MS, senders_renew, w);
    }
}

void numbers_begin(struct world *w)
{
    w->numbers = world_alloc(sizeof *w->numbers);
    w->numbers->is_running = 1;
    banks_open(w, "tills", TILLS);
    senders_renew(w);
}

void numbers_end(struct world *w)
{
    w->numbers->is_running = 0;
}

void numbers_judge(struct world *w)
{
    for (uint32_t i = 0, ms = 0; i < w->node_count; i++) {
        while (lives(w->numbers->senders[i]) && floor_of(w->numbers->senders[i]) != UINT64_MAX) {
            world_run(w, 100);
            if ((ms += 100) > LOST_MS) {
                world_fail(w, "%s: a numbered call never ends", w->nodes[i].id);
            }
        }
    }
    (void)printf(" %4" PRIu64 " repeated", w->numbers->repeated);
}
