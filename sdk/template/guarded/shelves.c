/* SPDX-License-Identifier: MIT
 *
 * The outline of a service that declares how it is to be protected. The host does the checking, so
 * a request that reaches a handler has passed it. The handlers and options here do nothing else. */
#include "kvs/access.h"
#include "kvs/service.h"

struct shelves_conf {
    const char *currency, *feed;
    struct kvs_str_list partners;
};

struct shelves {
    const struct kvs_host *host;
};

static const struct kvs_mem_tag shelves_memory = {"shelves"};

static void shelves_answer(void *self, struct kvs_request *req)
{
    const struct shelves *shelves = (const struct shelves *)self;

    req->response.status = 204;
    kvs_complete(shelves->host, req);
}

static int shelves_init(const struct kvs_host *host, const void *conf, void **ret_self,
                        struct kvs_error *err)
{
    struct shelves *shelves = (struct shelves *)kvs_calloc(host, &shelves_memory, sizeof *shelves);

    (void)conf;
    if (shelves == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    shelves->host = host;
    *ret_self = shelves;
    return 0;
}

static void shelves_fini(void *self)
{
    struct shelves *shelves = (struct shelves *)self;

    kvs_free(shelves->host, &shelves_memory, shelves, sizeof *shelves);
}

#define AT(member) offsetof(struct shelves_conf, member)

static const struct kvs_opt options[] = {
    {"currency", KVS_OPT_STR, KVS_OPT_SHARED, "EUR", 3, 3, AT(currency), NULL,
     "The currency of all prices."},
    {"feed", KVS_OPT_STR, KVS_OPT_LISTENS, NULL, 0, 100, AT(feed), NULL,
     "The address on which scanners report, as host:port."},
    {"partners", KVS_OPT_LIST, KVS_OPT_PEERS, NULL, 0, 0, AT(partners), NULL,
     "Other servers that have shelves."},
    KVS_OPTS_END,
};

static const struct kvs_param of_article[] = {
    KVS_PATH("shop", STR, .flags = KVS_PARAM_SCOPE, .help = "name of the shop"),
    KVS_PATH("article", STR, .flags = KVS_PARAM_KEY, .help = "number of the article"),
};

static const struct kvs_param of_shelf[] = {
    KVS_PATH("aisle", UINT, .help = "number of the aisle"),
    KVS_PATH("shelf", STR, .flags = KVS_PARAM_TABLE, .help = "the table with its articles"),
};

static const struct kvs_param of_clerk[] = {
    KVS_PATH("clerk", STR, .help = "name of the clerk"),
};

static const struct kvs_answer done[] = {KVS_ANSWER(204, NULL, NULL, NULL, "Done.")};

static const struct kvs_method methods[] = {
    KVS_METHOD("articles.order", POST, "/v1/shops/{shop}/articles/{article}", WRITER,
               shelves_answer, .flags = KVS_METHOD_DATA | KVS_METHOD_WRITE, KVS_PARAMS(of_article),
               KVS_ANSWERS(done), .summary = "Order an article"),
    KVS_METHOD("shelves.count", GET, "/v1/aisles/{aisle}/{shelf}", VIEWER, shelves_answer,
               .flags = KVS_METHOD_DATA, KVS_PARAMS(of_shelf), KVS_ANSWERS(done),
               .summary = "Take stock of a shelf"),
    KVS_METHOD("shelves.swap", POST, "/v1/aisles/{aisle}/{shelf}/swap", OPERATOR, shelves_answer,
               .flags = KVS_METHOD_REPLACES_TABLES, KVS_PARAMS(of_shelf), KVS_ANSWERS(done),
               .summary = "Swap a shelf with its spare"),
    KVS_METHOD("badges.issue", POST, "/v1/badges", ADMIN, shelves_answer,
               .flags = KVS_METHOD_MAKES_CREDENTIALS, KVS_ANSWERS(done),
               .summary = "Issue a badge"),
    KVS_METHOD("clerks.sign_in", POST, "/v1/clerks/{clerk}", NONE, shelves_answer,
               .flags = KVS_METHOD_SIGNS_IN | KVS_METHOD_AUDITED, KVS_PARAMS(of_clerk),
               KVS_ANSWERS(done), .summary = "Begin a shift"),
};

static const struct kvs_service_ops ops = {
    .size = sizeof ops,
    .method_count = KVS_ARRAY_COUNT(methods),
    .methods = methods,
};

KVS_PLUGIN(.kind = KVS_KIND_SERVICE, .caps = KVS_CAP_ANY_THREAD, .name = "shelves",
           .version = "0.1.0", .summary = "shows the flags that protect methods and options",
           .opts = options, .conf_size = sizeof(struct shelves_conf), .ops = &ops,
           .init = shelves_init, .fini = shelves_fini);
