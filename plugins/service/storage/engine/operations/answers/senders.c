/* SPDX-License-Identifier: MIT
 *
 * Keeps the responses to numbered calls until their senders have them; see struct call_number.
 *
 * A sender has a floor, and the responses from there on, sorted by number. The floor is a fact
 * about the sender, not about the log: it holds whether or not its record is committed, so it is
 * never rolled back. A response is dropped only below the floor, and no call runs there. To forget
 * responses, a replica raises the floor by itself, so no clock can make a call run twice.
 *
 * Source: client sessions in section 6.3 of the Raft thesis. */
#include "operations/operations.h"

#define BUCKET_BITS 6u
#define BUCKETS     (1u << BUCKET_BITS)
#define SENDERS_MAX 4096u /* beyond it, those go that have been silent for longest */
#define DROPS_MAX   64u   /* for one call; the upkeep does the rest */
/* A sender that is silent for so long has given up. The second time is for a full server. */
#define SILENCE_MS       660000u
#define SHORT_SILENCE_MS 60000u
#define MOMENT_MS        2000u /* after it, calls no longer wait for a sender's floor to rise */

/* Each list is sorted by id, and so are the buckets. */
struct senders {
    struct sender *buckets[BUCKETS];
    uint32_t count;
};

static uint32_t bucket_of(uint64_t id)
{
    return (uint32_t)(id >> (64 - BUCKET_BITS));
}

/* The link to the first sender of its bucket whose id is not lower. */
static struct sender **place_of(const struct partition *p, uint64_t id)
{
    struct sender **at = &p->answers.senders->buckets[bucket_of(id)];

    while (*at != NULL && (*at)->id < id) {
        at = &(*at)->next;
    }
    return at;
}

struct sender *sender_from(const struct partition *p, uint64_t id)
{
    struct sender *s = p->answers.senders == NULL ? NULL : *place_of(p, id);

    for (uint32_t i = bucket_of(id) + 1; p->answers.senders != NULL && s == NULL && i < BUCKETS;
         i++) {
        s = p->answers.senders->buckets[i];
    }
    return s;
}

struct sender *sender_after(const struct partition *p, const struct sender *s)
{
    return s->id == UINT64_MAX ? NULL : sender_from(p, s->id + 1);
}

/* ---- responses ------------------------------------------------------------------------------- */

/* Calls arrive nearly in order, so the search begins with the newest. */
static struct answer *reply_upto(const struct sender *s, uint64_t number)
{
    struct answer *a = s->newest;

    while (a != NULL && a->number > number) {
        a = a->older;
    }
    return a;
}

struct answer *reply_find(const struct sender *s, uint64_t number)
{
    struct answer *a = reply_upto(s, number);

    return a != NULL && a->number == number ? a : NULL;
}

void reply_add(struct partition *p, struct sender *s, uint64_t number, struct answer *take_a)
{
    struct answer *a = take_a;

    a->sender = s;
    a->number = number;
    a->older = reply_upto(s, number);
    a->newer = a->older != NULL ? a->older->newer : s->oldest;
    *(a->older != NULL ? &a->older->newer : &s->oldest) = a;
    *(a->newer != NULL ? &a->newer->older : &s->newest) = a;
    s->offset = a->offset > s->offset ? a->offset : s->offset;
    s->bytes += answer_size(a);
    p->answers.reply_count++;
}

void reply_remove(struct partition *p, struct answer *a)
{
    *(a->older != NULL ? &a->older->newer : &a->sender->oldest) = a->newer;
    *(a->newer != NULL ? &a->newer->older : &a->sender->newest) = a->older;
    a->sender->bytes -= answer_size(a);
    p->answers.reply_count--;
    answer_free(p, a);
}

/* Drops responses below the floor that the ring no longer refers to. Returns their number. */
static uint32_t replies_drop(struct partition *p, struct sender *s, uint32_t max)
{
    uint32_t n = 0;

    for (struct answer *a = s->oldest, *next;
         n < max && a != NULL && a->number < s->floor && !a->is_pending; a = next, n++) {
        next = a->newer;
        reply_remove(p, a);
    }
    return n;
}

void reply_committed(struct partition *p, struct answer *a)
{
    a->is_pending = 0;
    (void)replies_drop(p, a->sender, DROPS_MAX);
}

/* ---- senders --------------------------------------------------------------------------------- */

static void sender_free(struct partition *p, struct sender *s)
{
    *place_of(p, s->id) = s->next;
    p->answers.senders->count--;
    p->items.posting.reply_bytes -= sizeof *s;
    kvs_free(p->host, &storage_other, s, sizeof *s);
}

/* Each start of a server brings new senders. Of those that have no responses left, this removes the
 * one whose last record is the oldest: thousands of others have written here since. */
static void sender_evict(struct partition *p)
{
    struct sender *oldest = NULL;

    for (struct sender *s = sender_from(p, 0); s != NULL; s = sender_after(p, s)) {
        if (s->oldest == NULL && (oldest == NULL || s->offset < oldest->offset)) {
            oldest = s;
        }
    }
    if (oldest != NULL) {
        sender_free(p, oldest);
    }
}

struct sender *sender_hear(struct partition *p, uint64_t id, uint64_t floor)
{
    struct sender *s;

    if (p->answers.senders == NULL) {
        p->answers.senders = kvs_xcalloc(p->host, &storage_other, sizeof *p->answers.senders);
    }
    s = *place_of(p, id);
    if (s == NULL || s->id != id) {
        if (p->answers.senders->count >= SENDERS_MAX) {
            sender_evict(p);
        }
        s = kvs_xcalloc(p->host, &storage_other, sizeof *s);
        *s = (struct sender){.next = *place_of(p, id), .id = id};
        *place_of(p, id) = s;
        p->answers.senders->count++;
        p->items.posting.reply_bytes += sizeof *s;
    }
    s->is_heard = 1;
    if (floor > s->floor) {
        s->floor = floor;
        (void)replies_drop(p, s, DROPS_MAX);
    }
    return s;
}

uint64_t sender_needs(const struct sender *s)
{
    return s->newest != NULL && s->newest->number >= s->floor ? s->bytes : 0;
}

uint64_t senders_need(const struct partition *p)
{
    uint64_t now_ms = kvs_mono_ns(p->host) / 1000000u, bytes = 0;

    for (const struct sender *s = sender_from(p, 0); s != NULL; s = sender_after(p, s)) {
        bytes += s->is_heard || now_ms - s->heard_ms < MOMENT_MS ? sender_needs(s) : 0;
    }
    return bytes;
}

static int has_given_up(const struct partition *p, uint64_t silence_ms)
{
    struct account *account = p->conf.account;

    return silence_ms > SILENCE_MS ||
           (silence_ms > SHORT_SILENCE_MS &&
            (account_is_full_of_replies(account) || account_ask(account, FOR_WRITE, 0) != GRANTED));
}

uint32_t senders_trim(struct partition *p, uint32_t max)
{
    uint64_t now_ms;
    uint32_t n = 0;

    if (p->answers.reply_count == 0) {
        return 0;
    }
    now_ms = kvs_mono_ns(p->host) / 1000000u;
    for (struct sender *s = sender_from(p, 0); s != NULL; s = sender_after(p, s)) {
        s->heard_ms = s->is_heard ? now_ms : s->heard_ms;
        s->is_heard = 0;
        if (sender_needs(s) > 0 && has_given_up(p, now_ms - s->heard_ms)) {
            s->floor = s->newest->number + 1;
        }
        n += replies_drop(p, s, max - n);
    }
    if (n > 0) {
        items_post(&p->items);
    }
    return n;
}

void senders_free(struct partition *p)
{
    for (struct sender *s = sender_from(p, 0), *next; s != NULL; s = next) {
        next = sender_after(p, s);
        for (struct answer *a = s->oldest, *newer; a != NULL; a = newer) {
            newer = a->newer;
            answer_free(p, a);
        }
        sender_free(p, s);
    }
    kvs_free(p->host, &storage_other, p->answers.senders, sizeof *p->answers.senders);
}
