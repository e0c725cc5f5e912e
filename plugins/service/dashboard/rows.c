/* SPDX-License-Identifier: MIT
 *
 * Mock data: realistic products, users and orders; see runs.h.
 *
 * Row i is always the same for the same seed. Orders refer to the keys of these users and products,
 * so that the three tables together look like those of a shop. */
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "runs.h"

#define ROWS_MAX  100000000u
#define USERS     10000u /* number of users that orders refer to */
#define PRODUCTS  1000u
#define DAY_S     86400u
#define FIRST_DAY 1735689600u /* 2025-01-01 */
#define DAYS      365u

#define Q "\\\"" /* a quote in JSON inside a JSON string */

struct mock {
    struct fill fill; /* must be first */
    struct kvs_timer *timer;
    uint32_t kind;
    uint64_t seed;
};

/* ---- random numbers -------------------------------------------------------------------------- */

struct dice {
    uint64_t state;
};

static uint64_t roll(struct dice *d, uint64_t n)
{
    return kvs_random_next(&d->state) % n;
}

#define PICK(dice, list) ((list)[roll((dice), KVS_ARRAY_COUNT(list))])

/* A random number; small ones are more frequent. */
static uint64_t roll_low(struct dice *d, uint64_t n)
{
    uint64_t a = roll(d, n), b = roll(d, n);

    return a < b ? a : b;
}

/* "2025-03-14T09:26:53Z" */
static void put_time(struct kvs_buf *b, const char *name, struct dice *d)
{
    time_t at = (time_t)(FIRST_DAY + roll(d, DAYS) * DAY_S + roll(d, DAY_S));
    char text[32] = "";
    struct tm tm;

    if (gmtime_r(&at, &tm) != NULL) {
        (void)strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &tm);
    }
    kvs_buf_printf(b, "," Q "%s" Q ":" Q "%s" Q, name, text);
}

/* ---- rows ------------------------------------------------------------------------------------ */

static void product(struct dice *d, struct kvs_buf *b)
{
    static const struct {
        const char *category, *things[6];
        uint32_t from, to; /* range of prices */
    } SHELVES[] = {
        {"furniture", {"shelf", "stool", "desk", "armchair", "side table", "bench"}, 40, 900},
        {"kitchen", {"tea pot", "bread knife", "pan", "mixing bowl", "kettle", "jug"}, 8, 180},
        {"textiles", {"blanket", "cushion", "rug", "towel", "curtain", "throw"}, 10, 260},
        {"lighting",
         {"desk lamp", "floor lamp", "lantern", "pendant", "wall light", "candle"},
         6,
         340},
        {"garden",
         {"watering can", "chair", "planter", "hand fork", "hammock", "bird house"},
         7,
         220},
        {"stationery",
         {"notebook", "pencil case", "letter tray", "calendar", "stapler", "ruler"},
         2,
         45},
    };
    static const char *const LOOKS[] = {"Oak",   "Walnut", "Linen", "Wool",  "Brass", "Steel",
                                        "Green", "Blue",   "White", "Small", "Large", "Folding"};
    size_t shelf = roll(d, KVS_ARRAY_COUNT(SHELVES));
    const char *look = PICK(d, LOOKS), *thing = PICK(d, SHELVES[shelf].things);
    uint64_t price = SHELVES[shelf].from + roll_low(d, SHELVES[shelf].to - SHELVES[shelf].from);

    kvs_buf_printf(b, "{" Q "name" Q ":" Q "%s %s" Q "," Q "category" Q ":" Q "%s" Q, look, thing,
                   SHELVES[shelf].category);
    kvs_buf_printf(b, "," Q "price" Q ":%" PRIu64 ".%s," Q "stock" Q ":%" PRIu64, price,
                   roll(d, 3) == 0 ? "5" : "9", roll_low(d, 400));
    kvs_buf_printf(b, "," Q "rating" Q ":%" PRIu64 ".%" PRIu64, 3 + roll(d, 2), roll(d, 10));
    put_time(b, "added_at", d);
    kvs_buf_append_str(b, "}");
}

/* Appends a name in lower case with a dot, such as "ada.". */
static void put_lower(struct kvs_buf *b, const char *name)
{
    char text[16];
    size_t i;

    for (i = 0; name[i] != '\0' && i < sizeof text - 1; i++) {
        text[i] = (char)(name[i] | 0x20);
    }
    text[i] = '.';
    kvs_buf_append(b, text, i + 1);
}

static void user(struct dice *d, struct kvs_buf *b, uint64_t i)
{
    static const char *const FIRST[] = {"Ada",   "Amir",  "Bruno", "Chloe", "Daniel", "Elif",
                                        "Emma",  "Farah", "Goran", "Hana",  "Irma",   "Jonas",
                                        "Kofi",  "Lena",  "Mateo", "Mei",   "Nina",   "Omar",
                                        "Priya", "Rosa",  "Sami",  "Tariq", "Uma",    "Yuki"};
    static const char *const LAST[] = {
        "Abebe",  "Almeida", "Berg",   "Chen",  "Costa",    "Dubois", "Fischer", "Garcia",
        "Haddad", "Ito",     "Jansen", "Kaya",  "Kowalski", "Larsen", "Mensah",  "Moreau",
        "Novak",  "Okafor",  "Patel",  "Rossi", "Silva",    "Sato",   "Weber",   "Yilmaz"};
    static const struct {
        const char *city, *country;
    } PLACES[] = {{"Berlin", "DE"}, {"Hamburg", "DE"}, {"Lyon", "FR"},  {"Paris", "FR"},
                  {"Porto", "PT"},  {"Milan", "IT"},   {"Oslo", "NO"},  {"Utrecht", "NL"},
                  {"Accra", "GH"},  {"Osaka", "JP"},   {"Pune", "IN"},  {"Toronto", "CA"},
                  {"Lima", "PE"},   {"Izmir", "TR"},   {"Leeds", "GB"}, {"Austin", "US"}};
    static const char *const PLANS[] = {"free", "free", "free", "plus", "plus", "business"};
    const char *first = PICK(d, FIRST), *last = PICK(d, LAST);
    size_t at = roll(d, KVS_ARRAY_COUNT(PLACES));

    kvs_buf_printf(b, "{" Q "name" Q ":" Q "%s %s" Q "," Q "email" Q ":" Q, first, last);
    put_lower(b, first);
    put_lower(b, last);
    kvs_buf_printf(b, "%" PRIu64 "@example.com" Q, i);
    kvs_buf_printf(
        b, "," Q "city" Q ":" Q "%s" Q "," Q "country" Q ":" Q "%s" Q "," Q "plan" Q ":" Q "%s" Q,
        PLACES[at].city, PLACES[at].country, PICK(d, PLANS));
    put_time(b, "joined_at", d);
    kvs_buf_append_str(b, "}");
}

static void order(struct dice *d, struct kvs_buf *b)
{
    static const char *const STATES[] = {"delivered", "delivered", "delivered", "shipped",
                                         "paid",      "open",      "canceled"};
    uint64_t count = 1 + roll_low(d, 5), total = 0;

    kvs_buf_printf(b, "{" Q "customer" Q ":" Q "user:%07" PRIu64 Q "," Q "lines" Q ":[",
                   roll(d, USERS));
    for (uint64_t i = 0; i < count; i++) {
        uint64_t quantity = 1 + roll_low(d, 4), cents = 199 + roll_low(d, 30000);

        total += quantity * cents;
        kvs_buf_printf(
            b, "%s{" Q "product" Q ":" Q "product:%07" PRIu64 Q "," Q "quantity" Q ":%" PRIu64,
            i == 0 ? "" : ",", roll(d, PRODUCTS), quantity);
        kvs_buf_printf(b, "," Q "price" Q ":%" PRIu64 ".%02" PRIu64 "}", cents / 100, cents % 100);
    }
    kvs_buf_printf(b, "]," Q "total" Q ":%" PRIu64 ".%02" PRIu64 "," Q "status" Q ":" Q "%s" Q,
                   total / 100, total % 100, PICK(d, STATES));
    put_time(b, "ordered_at", d);
    kvs_buf_append_str(b, "}");
}

static const char *const KINDS[] = {"products", "users", "orders", NULL};
static const char *const KEYS[] = {"product", "user", "order"};

#define BY_TEXT(name)   "{\"name\":\"by_" name "\",\"type\":\"string\",\"path\":\"/" name "\"}"
#define BY_NUMBER(name) "{\"name\":\"by_" name "\",\"type\":\"number\",\"path\":\"/" name "\"}"

static const char *const SPECS[] = {
    ",\"indexes\":[" BY_TEXT("category") "," BY_NUMBER("price") "]",
    ",\"indexes\":[" BY_TEXT("city") "," BY_TEXT("email") "]",
    ",\"indexes\":[" BY_TEXT("customer") "," BY_TEXT("status") "," BY_NUMBER("total") "]",
};

static void row(struct fill *f, uint64_t i, struct kvs_buf *b)
{
    const struct mock *m = (struct mock *)f;
    struct dice d = {m->seed * 0xd1342543de82ef95u + i * 3 + m->kind};

    (void)roll(&d, 2);
    d.state = d.state ^ roll(&d, UINT64_MAX); /* so that neighbouring rows differ */
    kvs_buf_printf(
        b, "\"key\":\"%s:%07" PRIu64 "\",\"content_type\":\"application/json\",\"value\":\"",
        KEYS[m->kind], i);
    if (m->kind == 0) {
        product(&d, b);
    } else if (m->kind == 1) {
        user(&d, b, i);
    } else {
        order(&d, b);
    }
    kvs_buf_append_str(b, "\"");
}

/* ---- the run --------------------------------------------------------------------------------- */

static json_t *told(struct run *run, uint32_t state)
{
    const struct mock *m = run->work;
    const struct fill *f = &m->fill;
    uint64_t ms = kvs_now_ms(run->d->host) - run->started_at;
    uint64_t through = f->written + f->kept, rate = through * 1000 / (ms + 1);
    json_t *o = json_pack("{s:I, s:s, s:s, s:s, s:I, s:I, s:I, s:I}", "id", (json_int_t)run->id,
                          "state", RUN_STATES[state], "kind", KINDS[m->kind], "table", f->table,
                          "count", (json_int_t)f->count, "seed", (json_int_t)m->seed, "per_second",
                          (json_int_t)rate, "started_at", (json_int_t)run->started_at);

    if (f->wrong[0] != '\0') {
        (void)json_object_set_new(o, "detail", json_string(f->wrong));
    }
    fill_tell(f, o);
    if (state == RUN_RUNNING && rate > 0) {
        (void)json_object_set_new(o, "left_ms",
                                  json_integer((json_int_t)((f->count - through) * 1000 / rate)));
    }
    return o;
}

json_t *mock_told(struct run *run)
{
    return told(run, RUN_RUNNING);
}

static void tell(void *arg)
{
    run_tell(arg, told(arg, RUN_RUNNING));
}

static void done(struct fill *f)
{
    struct mock *m = (struct mock *)f;
    struct run *run = f->run;

    kvs_timer_end(run->d->host, &m->timer);
    run_end(run, told(run, f->wrong[0] != '\0'               ? RUN_FAILED
                           : f->written + f->kept < f->count ? RUN_STOPPED
                                                             : RUN_DONE));
}

void mock_begin(struct run *run)
{
    struct mock *m = run->work;
    const struct kvs_host *host = run->d->host;

    m->timer = host->timer_start(host->ctx, TELL_MS, TELL_MS, tell, run);
    fill_begin(&m->fill);
}

int mock_new(struct run *run, const json_t *settings, struct kvs_error *err)
{
    static const char *const NAMES[] = {"kind", "table", "count", "seed", "if_absent", NULL};
    const json_t *if_absent = json_object_get(settings, "if_absent");
    struct mock *m = kvs_calloc(run->d->host, &dashboard_memory, sizeof *m);
    int rc;

    if (m == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    run->work = m;
    m->fill.run = run;
    m->fill.row = row;
    m->fill.done = done;
    rc = setting_known(settings, NAMES, err);
    rc = rc != 0 ? rc : setting_word(settings, "kind", KINDS, &m->kind, err);
    rc = rc != 0 ? rc : setting_table(settings, m->fill.table, err);
    rc = rc != 0 ? rc : setting_number(settings, "count", 1, ROWS_MAX, 10000, &m->fill.count, err);
    rc = rc != 0 ? rc : setting_number(settings, "seed", 0, INT64_MAX, 1, &m->seed, err);
    if (rc != 0) {
        return rc;
    }
    if (if_absent != NULL && !json_is_boolean(if_absent)) {
        return kvs_err(err, KVS_EINVAL, "'if_absent' must be true or false");
    }
    m->fill.if_absent = json_is_true(if_absent);
    if (m->fill.table[0] == '\0') {
        (void)snprintf(m->fill.table, sizeof m->fill.table, "%s", KINDS[m->kind]);
    }
    m->fill.spec = SPECS[m->kind];
    return 0;
}

void mock_free(struct run *run)
{
    struct mock *m = run->work;

    fill_free(&m->fill);
    kvs_free(run->d->host, &dashboard_memory, m, sizeof *m);
    run->work = NULL;
}
