/* SPDX-License-Identifier: MIT
 *
 * The data of the shop; see store.h. */
#include "store.h"

#include <err.h>
#include <kvs/client.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PRODUCTS "shop-products"
#define STOCK    "shop-stock"
#define VISITORS "shop-visitors"
#define WEEK_MS  (UINT64_C(7) * 24 * 3600 * 1000)
#define KEY_SIZE 128

#define STOCK_AT_FIRST 40 /* number of each product in a new shop */

struct store {
    struct kvs_client *client;
    struct store_error error;
    struct kvs_iter *changes; /* of the stock; NULL if they are not followed yet */
    json_t *stock;
    int is_complete; /* whether `stock` has all products */
};

struct store *store_new(void)
{
    struct store *s = calloc(1, sizeof *s);
    struct kvs_error err = {0};

    if (s == NULL || kvs_client_new(KVS_CLIENT_CONF(.endpoints = getenv("KVS_ENDPOINTS"),
                                                    .token = getenv("KVS_TOKEN"),
                                                    .token_file = getenv("KVS_TOKEN_FILE"),
                                                    .ca_file = getenv("KVS_CA_FILE")),
                                    &s->client, &err) != 0) {
        (void)fprintf(stderr, "shop: %s\n", s == NULL ? "out of memory" : err.msg);
        free(s);
        return NULL;
    }
    return s;
}

void store_free(struct store *s)
{
    if (s != NULL) {
        kvs_iter_end(s->changes);
        json_decref(s->stock);
        kvs_client_free(s->client);
        free(s);
    }
}

const struct store_error *store_error(const struct store *s)
{
    return &s->error;
}

/* ---- helpers --------------------------------------------------------------------------------- */

static json_t *fail(struct store *s, int status, const char *text)
{
    s->error.status = status;
    (void)snprintf(s->error.text, sizeof s->error.text, "%s", text);
    return NULL;
}

/* Parses the value of an item. If the request failed, sets the library's error message and returns
 * NULL. */
static json_t *value_of(struct store *s, int code, const struct kvs_result *r)
{
    json_t *value;

    if (code != 0) {
        return fail(s, 503, r->detail);
    }
    value = json_loadb(r->item.value.ptr, r->item.value.len, JSON_DECODE_ANY, NULL);
    return value != NULL ? value : fail(s, 500, "an item of the shop is not JSON");
}

/* Makes op write a JSON value. Returns the text of the value, which the caller frees after the
 * request. */
static char *put_json(struct kvs_op *op, const json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);

    if (text == NULL) {
        errx(1, "out of memory");
    }
    op->kind = KVS_OP_PUT;
    op->content_type = "application/json";
    op->value = kvs_slice_str(text);
    return text;
}

static int write_json(struct store *s, const char *table, struct kvs_op op, const json_t *value,
                      struct kvs_result **ret_result)
{
    char *text = put_json(&op, value);
    int code = kvs_item_run(s->client, table, &op, ret_result);

    free(text);
    return code;
}

/* Prepares an operation on an item of a visitor. All items of a visitor have the same partition
 * key, so one partition can list the orders. */
static struct kvs_op of_visitor(const char *visitor, const char *what, char key[KEY_SIZE])
{
    (void)snprintf(key, KEY_SIZE, "%s/%s", visitor, what);
    return (struct kvs_op){.key = kvs_slice_str(key), .partition_key = kvs_slice_str(visitor)};
}

/* ---- products -------------------------------------------------------------------------------- */

/* Checks the result of creating something, and frees it. If the code is `there_already`, another
 * run of the shop has created it, which is not an error. */
static int made(int code, int there_already, struct kvs_result *take_r)
{
    if (code != 0 && code != there_already) {
        (void)fprintf(stderr, "shop: %s\n", take_r->detail);
    }
    kvs_result_free(take_r);
    return code == there_already ? 0 : code;
}

static int make_table(struct store *s, const char *spec)
{
    struct kvs_result *r;
    int code = kvs_table_create(s->client, spec, &r);

    return made(code, KVS_ECONFLICT, r);
}

static int make_item(struct store *s, const char *table, const char *id, json_t *take_value)
{
    struct kvs_op op = {.key = kvs_slice_str(id), .flags = KVS_OP_IF_ABSENT};
    struct kvs_result *r;
    int code = write_json(s, table, op, take_value, &r);

    json_decref(take_value);
    return made(code, KVS_EPRECONDITION, r);
}

int store_fill(struct store *s)
{
    static const struct {
        const char *id, *name, *category;
        int price; /* cents */
    } PRODUCTS_AT_FIRST[] = {{"green-tea", "Green tea", "tea", 650},
                             {"earl-grey", "Earl Grey", "tea", 590},
                             {"espresso", "Espresso beans", "coffee", 1290},
                             {"filter", "Filter coffee", "coffee", 990},
                             {"pot", "Tea pot", "things", 3400},
                             {"cup", "Cup", "things", 850}};
    size_t count = sizeof PRODUCTS_AT_FIRST / sizeof *PRODUCTS_AT_FIRST;
    int code = make_table(s, "{\"name\":\"" PRODUCTS "\",\"indexes\":[{\"name\":\"category\","
                             "\"type\":\"string\",\"path\":\"/category\"}]}");

    code = code != 0 ? code : make_table(s, "{\"name\":\"" STOCK "\"}");
    code = code != 0 ? code : make_table(s, "{\"name\":\"" VISITORS "\"}");
    for (size_t i = 0; i < count && code == 0; i++) {
        const char *id = PRODUCTS_AT_FIRST[i].id;

        code = make_item(s, PRODUCTS, id,
                         json_pack("{s:s, s:s, s:i}", "name", PRODUCTS_AT_FIRST[i].name, "category",
                                   PRODUCTS_AT_FIRST[i].category, "price",
                                   PRODUCTS_AT_FIRST[i].price));
        code = code != 0 ? code : make_item(s, STOCK, id, json_integer(STOCK_AT_FIRST));
    }
    return code;
}

/* Returns all items that a query finds: {"key": value, ..} */
static json_t *collect(struct store *s, const char *table, const struct kvs_query *query)
{
    json_t *all = json_object();
    const struct kvs_item *item;
    struct kvs_iter *it;
    int code = kvs_iter_begin(s->client, table, query, &it);

    if (code != 0) {
        json_decref(all);
        return fail(s, 503, "out of memory");
    }
    while ((code = kvs_iter_next(it, &item)) == 0 && item != NULL) {
        (void)json_object_setn_new(all, item->key.ptr, item->key.len,
                                   json_loadb(item->value.ptr, item->value.len, 0, NULL));
    }
    if (code != 0) {
        json_decref(all);
        all = fail(s, 503, kvs_iter_result(it)->detail);
    }
    kvs_iter_end(it);
    return all;
}

json_t *store_products(struct store *s, const char *category)
{
    struct kvs_query query = {0};

    if (category != NULL) {
        query.index = "category";
        query.eq = kvs_slice_str(category);
    }
    return collect(s, PRODUCTS, &query);
}

/* ---- carts ----------------------------------------------------------------------------------- */

/* Returns the cart. The caller needs *ret_read for the version of the cart, and frees it, also
 * after an error. */
static json_t *cart_read(struct store *s, const char *visitor, struct kvs_result **ret_read)
{
    char key[KEY_SIZE];
    struct kvs_op op = of_visitor(visitor, "cart", key);
    int code;

    op.kind = KVS_OP_GET;
    code = kvs_item_run(s->client, VISITORS, &op, ret_read);
    return code == KVS_ENOTFOUND ? json_object() : value_of(s, code, *ret_read);
}

json_t *store_cart(struct store *s, const char *visitor)
{
    struct kvs_result *read;
    json_t *cart = cart_read(s, visitor, &read);

    kvs_result_free(read);
    return cart;
}

static int has_product(struct store *s, const char *product)
{
    struct kvs_result *r;
    int code = kvs_item_get(s->client, PRODUCTS, kvs_slice_str(product), &r);

    if (code != 0) {
        (void)(code == KVS_ENOTFOUND ? fail(s, 404, "there is no such product")
                                     : fail(s, 503, r->detail));
    }
    kvs_result_free(r);
    return code == 0;
}

/* Writes the cart if its version is still `version`, or if there is still no cart (NULL). */
static int cart_write(struct store *s, const char *visitor, const char *version, const json_t *cart)
{
    char key[KEY_SIZE];
    struct kvs_op op = of_visitor(visitor, "cart", key);
    struct kvs_result *r;
    int code;

    op.ttl_ms = WEEK_MS;
    op.if_version = version;
    op.flags = version == NULL ? KVS_OP_IF_ABSENT : 0;
    code = write_json(s, VISITORS, op, cart, &r);
    if (code != 0) {
        (void)fail(s, 503, r->detail);
    }
    kvs_result_free(r);
    return code;
}

json_t *store_cart_add(struct store *s, const char *visitor, const char *product, int count)
{
    json_t *cart;
    int code;

    if (!has_product(s, product)) {
        return NULL;
    }
    do { /* repeated if another request changed the cart in the meantime */
        struct kvs_result *read;
        json_int_t sum;

        cart = cart_read(s, visitor, &read);
        if (cart == NULL) {
            kvs_result_free(read);
            return NULL;
        }
        sum = json_integer_value(json_object_get(cart, product)) + count;
        if (sum > 0) {
            (void)json_object_set_new(cart, product, json_integer(sum));
        } else {
            (void)json_object_del(cart, product);
        }
        code = cart_write(s, visitor, read->item.version, cart);
        kvs_result_free(read);
        if (code != 0) {
            json_decref(cart);
            cart = NULL;
        }
    } while (code == KVS_EPRECONDITION);
    return cart;
}

/* ---- orders ---------------------------------------------------------------------------------- */

#define REFUSED 1 /* the checkout has set the error of the store */

struct checkout {
    struct store *store;
    const char *visitor;
    json_t *order; /* of the latest run */
};

static json_t *json_of(const struct kvs_item *item)
{
    return item == NULL ? NULL
                        : json_loadb(item->value.ptr, item->value.len, JSON_DECODE_ANY, NULL);
}

static int tx_put_json(struct kvs_tx *tx, const char *table, struct kvs_op op, const json_t *value)
{
    char *text = put_json(&op, value);
    int code = kvs_tx_write(tx, table, &op);

    free(text);
    return code;
}

/* Takes `count` of a product from the stock. A product without a stock never runs out. */
static int stock_take(struct store *s, struct kvs_tx *tx, const struct kvs_item *stock,
                      json_int_t count)
{
    json_t *left = json_of(stock);
    char text[KEY_SIZE];
    int code = 0;

    if (stock != NULL && json_integer_value(left) < count) {
        (void)snprintf(text, sizeof text, "not enough in stock: %.*s", (int)stock->key.len,
                       stock->key.ptr);
        (void)fail(s, 409, text);
        code = REFUSED;
    } else if (stock != NULL) {
        (void)json_integer_set(left, json_integer_value(left) - count);
        code = tx_put_json(tx, STOCK, (struct kvs_op){.key = stock->key}, left);
    }
    json_decref(left);
    return code;
}

/* Adds a product to the order at its current price, and takes it from the stock. */
static int order_add(struct checkout *c, struct kvs_tx *tx, const char *id, json_int_t count)
{
    const struct kvs_op get = {.kind = KVS_OP_GET, .key = kvs_slice_str(id)};
    const struct kvs_step gets[] = {{PRODUCTS, get}, {STOCK, get}};
    const struct kvs_item *items[2];
    json_t *product, *total = json_object_get(c->order, "total");
    json_int_t price;
    int code = kvs_tx_get_many(tx, gets, 2, items);

    if (code != 0) {
        return code;
    }
    product = json_of(items[0]);
    price = json_integer_value(json_object_get(product, "price"));
    json_decref(product);
    (void)json_integer_set(total, json_integer_value(total) + price * count);
    (void)json_array_append_new(
        json_object_get(c->order, "lines"),
        json_pack("{s:s, s:I, s:I}", "product", id, "count", count, "price", price));
    return stock_take(c->store, tx, items[1], count);
}

static int order_fill(struct checkout *c, struct kvs_tx *tx, json_t *cart)
{
    const char *id;
    json_t *count;

    if (json_object_size(cart) == 0) {
        (void)fail(c->store, 409, "the cart is empty");
        return REFUSED;
    }
    json_decref(c->order);
    c->order = json_pack("{s:[], s:i}", "lines", "total", 0);
    json_object_foreach(cart, id, count)
    {
        int code = order_add(c, tx, id, json_integer_value(count));

        if (code != 0) {
            return code;
        }
    }
    return 0;
}

/* Turns the cart into an order. The library calls this again if the cart, a price or the stock has
 * changed before the commit. */
static int checkout(void *arg, struct kvs_tx *tx)
{
    struct checkout *c = arg;
    char cart_key[KEY_SIZE], order_key[KEY_SIZE], what[KEY_SIZE];
    struct kvs_step step = {VISITORS, of_visitor(c->visitor, "cart", cart_key)};
    const struct kvs_item *item;
    json_t *cart;
    int code;

    step.op.kind = KVS_OP_GET;
    code = kvs_tx_get_many(tx, &step, 1, &item);
    if (code != 0) {
        return code;
    }
    cart = json_of(item);
    code = order_fill(c, tx, cart);
    json_decref(cart);
    if (code != 0 || item == NULL) {
        return code;
    }
    (void)snprintf(what, sizeof what, "order/%s", item->version);
    code = tx_put_json(tx, VISITORS, of_visitor(c->visitor, what, order_key), c->order);
    step.op.kind = KVS_OP_DELETE;
    return code != 0 ? code : kvs_tx_write(tx, VISITORS, &step.op);
}

json_t *store_order(struct store *s, const char *visitor)
{
    struct checkout c = {.store = s, .visitor = visitor};
    struct kvs_result *r;
    int code = kvs_transaction_run(s->client, checkout, &c, 0, &r);

    if (code != 0) {
        json_decref(c.order);
        c.order = code == REFUSED ? NULL : fail(s, 503, r->detail);
    }
    kvs_result_free(r);
    return c.order;
}

json_t *store_orders(struct store *s, const char *visitor)
{
    char prefix[KEY_SIZE];

    (void)snprintf(prefix, sizeof prefix, "%s/order/", visitor);
    return collect(s, VISITORS,
                   &(struct kvs_query){.partition_key = kvs_slice_str(visitor),
                                       .exact = 1,
                                       .prefix = kvs_slice_str(prefix)});
}

/* ---- the stock, live ------------------------------------------------------------------------- */

/* Starts to follow the stock, at the first call and after an error. The server first sends all
 * products. */
static int stock_watch(struct store *s)
{
    const struct kvs_query query = {.timeout_ms = 1000};

    if (s->changes != NULL) {
        return 0;
    }
    json_decref(s->stock);
    s->stock = json_object();
    s->is_complete = 0;
    return kvs_watch(s->client, STOCK, &query, "start", &s->changes);
}

static void stock_apply(struct store *s, const struct kvs_item *change)
{
    if (change->change == KVS_CHANGE_COPIED) {
        s->is_complete = 1;
    } else if (change->value.ptr != NULL) {
        (void)json_object_setn_new(
            s->stock, change->key.ptr, change->key.len,
            json_loadb(change->value.ptr, change->value.len, JSON_DECODE_ANY, NULL));
    } else if (change->change != KVS_CHANGE_TOUCH) { /* the item was deleted or has expired */
        (void)json_object_deln(s->stock, change->key.ptr, change->key.len);
    }
}

const json_t *store_follow_stock(struct store *s)
{
    const struct kvs_item *change = NULL;
    int code = stock_watch(s);

    do {
        code = code != 0 ? code : kvs_iter_next(s->changes, &change);
        if (code != 0) {
            kvs_iter_end(s->changes);
            s->changes = NULL;
            return NULL;
        }
        if (change != NULL) {
            stock_apply(s, change);
        }
    } while (change != NULL && !s->is_complete);
    return s->is_complete ? s->stock : NULL;
}
