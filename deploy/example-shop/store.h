/* SPDX-License-Identifier: MIT
 *
 * The data that the shop keeps in kvs, in three tables:
 *
 *   shop-products  key: "green-tea"             {"name", "price", "category"}; indexed by category
 *   shop-stock     key: "green-tea"             40. A product without an item here never runs out
 *   shop-visitors  key: VISITOR/cart            {"green-tea": 2}; expires after a week
 *                       VISITOR/order/VERSION   {"lines", "total"}
 *
 * A cart is only written if it has not changed since it was read. So if a visitor clicks in two
 * windows at once, both clicks count.
 *
 * The checkout is one transaction: it reads the cart, the prices and the stock, and then deletes
 * the cart, lowers the stock and writes the order. So a cart cannot be ordered twice, a click that
 * comes in between is not lost, and nothing is sold twice or goes missing if the shop crashes.
 *
 * The caller frees the returned JSON values. A function that returns NULL has failed, and
 * store_error() says why.
 *
 * A store may be used by only one thread at a time. */
#ifndef SHOP_STORE_H
#define SHOP_STORE_H

#include <jansson.h>

struct store;

/* Connects to the servers in KVS_ENDPOINTS, with the token in KVS_TOKEN or KVS_TOKEN_FILE and the
 * CA certificates in the file KVS_CA_FILE. After an error, prints a message and returns NULL. */
struct store *store_new(void);
void store_free(struct store *s);

/* Creates the tables and a few products, unless they exist. */
int store_fill(struct store *s);

/* A category of NULL means all products. */
json_t *store_products(struct store *s, const char *category);
json_t *store_cart(struct store *s, const char *visitor);
/* Adds `count` of a product to the cart, or removes some if it is negative. Returns the new
 * cart. */
json_t *store_cart_add(struct store *s, const char *visitor, const char *product, int count);
/* Orders everything in the cart, if there is enough in stock. Returns the order. */
json_t *store_order(struct store *s, const char *visitor);
json_t *store_orders(struct store *s, const char *visitor);

/* Returns the stock of all products: {"green-tea": 40}. Waits until it has changed, but no longer
 * than a second. The result belongs to the store and is valid until the next call. NULL means that
 * no server responded. */
const json_t *store_follow_stock(struct store *s);

struct store_error {
    int status; /* HTTP status */
    char text[200];
};
const struct store_error *store_error(const struct store *s);

#endif
