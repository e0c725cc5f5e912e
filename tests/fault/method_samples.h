/* SPDX-License-Identifier: MIT
 *
 * At least one request for each method of the services, for test_method_memory.c. The server has
 * the table t with the items a, b and c, the token "old", a table u that is being backed up, and
 * a second storage server, b, that was drained. $NAME stands for a value that the test has seen in
 * an earlier response, and ' for a double quote. */
#ifndef TESTS_METHOD_SAMPLES_H
#define TESTS_METHOD_SAMPLES_H

#include <stdint.h>

struct sample {
    const char *method;
    uint32_t status; /* without a failure */
    const char *params[13], *body;
};

/* Methods that can tell the truth about a failure with another response. */
static const struct {
    const char *method, *says;
} OTHER_TRUTHS[] = {
    {"backup.begin", "backup_not_found"}, /* a backup that has lost an item ends */
    {"backup.page", "backup_not_found"},
    {"changes.share", "\n\1\4"},                       /* FEED_NO_MEMORY */
    {"tables.partitions", "\"unreachable\""},          /* the storage server has refused */
    {"config.refresh", "\"synced_at\":1700000000000"}, /* the status before */
};

#define T           "table", "t"
#define HEAD        "\1k\26application/x.notebook\34its id, then two big numbers"
#define SHOP        "application", "shop", "profile", "prod"
#define SPRING_SHOP "name", "shop", "profiles", "prod"

/* clang-format off */
static const struct sample SAMPLES[] = {
    {"items.put", 201, {T, "key", "new"}, "{'color':'green'}"},
    {"items.put", 204, {T, "key", "a", "KVS-Index", "tag=z", "Idempotency-Key", "k", "ttl", "1h"},
     "not JSON"},
    {"items.put", 412, {T, "key", "a", "If-Match", "'9-9'"}, "v"},
    {"items.put", 400, {T, "key", "a", "KVS-Index", "tga=z"}, "v"},
    {"items.delete", 204, {T, "key", "a", "Idempotency-Key", "k"}, NULL},
    {"items.patch", 200,
     {T, "key", "a", "where", "@.color", "select", "$.n", "Idempotency-Key", "k"}, "{'n':1}"},
    {"items.patch", 409, {T, "key", "b"}, "[{'op':'remove','path':'/x'}]"},
    {"items.delete", 412, {T, "key", "a", "where", "@.color=='blue'"}, NULL},
    {"items.get", 200, {T, "key", "a"}, NULL},
    {"items.get", 200, {T, "key", "a", "select", "$.color"}, NULL},
    {"items.get", 200, {T, "key", "b", "format", "envelope"}, NULL},
    {"items.get", 404, {T, "key", "none", "wait", "20ms"}, NULL},
    {"items.list", 200, {T, "limit", "2"}, NULL},
    {"items.list", 200, {T, "prefix", "b", "Accept", "application/x-ndjson"}, NULL},
    {"items.list", 200, {T, "where", "@.color", "select", "$.color", "max_examined", "1"}, NULL},
    {"items.list", 400, {T, "where", "@.color="}, NULL},
    {"items.query", 200, {T, "index", "tag", "eq", "y"}, NULL},
    {"items.query", 200, {T, "index", "pair", "eq", "red", "count", "true"}, NULL},
    {"items.query", 200, {T, "index", "color", "from", "q", "to", "s"}, NULL},
    {"items.batch", 200, {T}, "[{'op':'put','key':'\\u00e4','value_base64':'/w=='}]"},
    {"items.batch", 200, {T}, "[{'op':'get','key':'b'}]"},
    {"items.batch", 200, {T, "atomic", "true", "Idempotency-Key", "k"},
     "[{'op':'put','key':'p','partition_key':'z','value':'1','indexes':{'tag':'w'}},"
     "{'op':'put','key':'q','partition_key':'z','value':'2'},"
     "{'op':'get','key':'p','partition_key':'z'}]"},
    {"items.batch", 200, {T, "Idempotency-Key", "k"},
     "[{'op':'patch','key':'a','patch':[{'op':'increment','path':'/n','value':2}],"
     "'select':'$.n'}]"},
    {"items.batch", 400, {T}, "[{'op':"},
    {"items.read", 200, {T}, "[{'op':'get','key':'a','select':'$.color'}]"},
    {"transactions.commit", 200, {"Idempotency-Key", "k"},
     "[{'op':'put','table':'t','key':'x','value':'1'},"
     "{'op':'put','table':'u','key':'y','value':'2'}]"},
    {"transactions.read", 200, {NULL},
     "[{'op':'get','table':'t','key':'a'},{'op':'get','table':'u','key':'b'}]"},
    {"transactions.step", 400, {NULL}, "none"},
    {"items.patch", 201, {T, "key", "new", "partition_key", "z", "upsert", "true"},
     "[{'op':'union','path':'/a/b','value':[1,[2]]},{'op':'increment','path':'/n','value':0.1}]"},
    {"items.list", 200, {T, "where", "search(@.color, 'e+')"}, NULL},
    {"items.list", 200, {T, "count", "true", "stats", "$.none", "group_by", "$.color"}, NULL},
    {"items.query", 200, {T, "index", "color", "in", "red", "in", "blue"}, NULL},
    {"items.live", 200, {T, "index", "color", "where", "@.color"}, NULL},
    {"items.changes", 200, {T, "after", "start"}, NULL},
    {"items.changes", 200, {T, "prefix", "b", "wait", "20ms"}, NULL},
    {"procedures.run", 200, {"table", "u", "procedure", "transfer"}, "n m 3"},
    {"procedures.run", 409, {"table", "u", "procedure", "transfer"}, "n m 30"},
    {"procedures.read", 200, {"table", "u", "procedure", "transfer"}, "n m"},
    {"procedures.prepare", 204, {"table", "new", "procedure", "transfer"}, NULL},
    {"keys.layouts", 200, {T}, NULL},
    {"keys.describe", 200, {T}, HEAD},
    {"keys.load", 200, {"table", "u"}, "\13-number-\2" HEAD "\377\377\377\377\377\377\1\1a\1b"},
    {"keys.check", 200, {T}, NULL},
    {"keys.repair", 200, {"table", "u", "key", "n"}, NULL},
    {"backup.begin", 201, {T, "partition", "1", "prefix", "a"}, NULL},
    {"backup.begin", 200, {T}, NULL},
    {"backup.begin", 201, {T, "partition", "1"}, NULL},
    {"backup.pause", 200, {T, "partition", "1"}, NULL},
    {"backup.page", 200, {"table", "u", "partition", "0", "cursor", "$cursor"}, NULL},
    {"backup.stop", 204, {"table", "u", "partition", "0", "cursor", "$cursor"}, NULL},
    {"backup.traces", 404, {T, "partition", "0", "restore", "99"}, "x"},
    {"tables.restore", 201, {"table", "new", "replication_factor", "1", "seed", "1"}, "$backup"},
    {"partitions.kept", 404, {"table", "u", "partition", "0", "node", "none"}, NULL},
    {"partitions.log", 200, {"table", "u", "partition", "0", "from", "0"}, NULL},
    {"items.share", 200, {NULL}, "$list_share"},
    {"changes.share", 200, {NULL}, "$changes_share"},
    {"answers.find", 204, {T, "naming", "4294967296", "partition", "0", "of", "2"}, "k"},
    {"replica.divide", 200, {NULL}, "$divide"},
    {"replica.fetch", 200, {NULL}, "$fetch"},
    {"replica.snapshot", 200, {NULL}, "$snapshot"},
    {"storage.tokens", 200, {"after", "0"}, NULL},
    {"storage.table", 200, {"table", "t"}, NULL},
    {"storage.inquire", 200, {"transport", "resp"}, NULL},
    {"storage.databases", 200, {"prefix", "t", "count", "2"}, NULL},
    {"storage.places", 200, {"table", "t"}, NULL},
    {"storage.sizes", 200, {NULL}, NULL},
    {"storage.status", 200, {"table", "1"}, NULL},
    {"storage.snapshot", 200, {"begin", "true"}, NULL},

    {"metadata.get", 200, {NULL}, NULL},
    {"metadata.watch", 200, {"after", "1", "delta", "true"}, NULL},
    {"nodes.register", 200, {NULL},
     "{'id':'c','rack':'c','incarnation':'c','endpoints':['http://c:1'],'level':12}"},
    {"nodes.heartbeat", 200, {NULL}, "$heartbeat"},
    {"partitions.alter", 200, {NULL}, "$alter"},
    {"tables.create", 201, {NULL}, "{'name':'new','partitions':1,'replication_factor':1}"},
    {"restores.begin", 201, {"table", "new"}, "{'table':{'partitions':1,'replication_factor':1}}"},
    {"restores.get", 404, {T, "restore", "99"}, NULL},
    {"restores.finish", 404, {T, "restore", "99"}, "{}"},
    {"restores.cancel", 404, {T, "restore", "99"}, NULL},
    {"restores.claim", 200, {"owner", "me"}, "{'tables':[{'name':'other'}]}"},
    {"restores.renew", 404, {"owner", "nobody"}, NULL},
    {"restores.release", 204, {"owner", "me"}, NULL},
    {"restores.plan", 200, {NULL},
     "{'tables':[{'name':'n','replication_factor':1,'sizes':[[1,9]]}]}"},
    {"tables.archive", 404, {"table", "none"}, NULL},
    {"tables.list", 200, {"limit", "1"}, NULL},
    {"tables.get", 200, {T}, NULL},
    {"tables.alter", 200, {T}, "{'ttl':'1h'}"},
    {"tables.alter", 200, {T}, "{'add_indexes':[{'name':'more','path':'$.a,$.b[*]'}]}"},
    {"tables.rename", 200, {T}, "{'name':'t'}"},
    {"tables.drop", 204, {T}, NULL},
    {"tables.partitions", 200, {T}, NULL},
    {"tables.elect_preferred", 200, {T}, NULL},
    {"partitions.reassign", 202, {T, "partition", "0"}, "{'replicas':['mock-1']}"},
    {"partitions.release", 409, {T, "partition", "0"}, "{'partition_epoch':1}"},
    {"partitions.elect_unclean", 409, {T, "partition", "0"}, "{'accept_data_loss':true}"},
    {"nodes.list", 200, {"limit", "1"}, NULL},
    {"nodes.get", 200, {"id", "mock-1"}, NULL},
    {"nodes.drain", 202, {"id", "mock-1"}, NULL},
    {"nodes.undrain", 200, {"id", "b"}, NULL},
    {"nodes.snapshot", 202, {"id", "mock-1"}, NULL},
    {"nodes.snapshot_get", 200, {"id", "mock-1"}, NULL},
    {"nodes.remove", 202, {"id", "b"}, NULL},
    {"cluster.get", 200, {NULL}, NULL},
    {"cluster.archives", 200, {NULL}, NULL},
    {"cluster.forget_archives", 204, {NULL}, NULL},
    {"cluster.setup", 200, {NULL}, NULL},
    {"archive.report", 200, {NULL}, "{'server':'b','tables':[]}"},
    {"cluster.rebuild", 409, {NULL}, "{}"},
    {"nodes.offer", 200, {NULL}, "{'id':'s9','cluster_id':'c','disk':'1','version':7}"},
    {"cluster.recover", 409, {NULL}, "{'accept_data_loss':true}"},
    {"cluster.can_stop", 200, {"nodes", "b"}, NULL},
    {"cluster.announce_stop", 200, {"nodes", "b"}, NULL},
    {"cluster.balance", 200, {"dry_run", "true"}, NULL},
    {"events.list", 200, {"limit", "2"}, NULL},
    {"outages.list", 200, {NULL}, NULL},
    {"configuration.get", 200, {NULL}, NULL},
    {"configuration.set", 200, {NULL}, "{'default_partitions':3}"},
    {"jobs.list", 200, {NULL}, NULL},
    {"jobs.get", 200, {"id", "$job"}, NULL},
    {"jobs.cancel", 409, {"id", "$job"}, NULL},
    {"quorum.get", 200, {NULL}, NULL},
    {"quorum.endpoints", 200, {NULL}, "{'id':'mock-1','endpoints':['http://mock-1:1'],'level':12}"},
    {"quorum.join", 201, {NULL}, "{'id':'m2','address':'m2:1'}"},
    {"quorum.claim", 200, {NULL}, "{'id':'m2','cluster_id':'c','by':'m3'}"},
    {"quorum.clock", 200, {NULL}, "{'id':'mock-1','clock_ms':1}"},
    {"quorum.add", 201, {NULL}, "{'id':'m2','address':'m2:1','role':'standby'}"},
    {"quorum.remove", 200, {"id", "m2"}, NULL},
    {"quorum.transfer", 200, {NULL}, NULL},
    {"quorum.snapshot", 200, {NULL}, NULL},
    {"tokens.list", 200, {NULL}, NULL},
    {"tokens.create", 201, {NULL}, "{'name':'new','role':'writer'}"},
    {"tokens.change", 200, {"name", "old"}, "{'rate':100}"},
    {"tokens.delete", 204, {"name", "old"}, NULL},

    {"config.status", 200, {NULL}, NULL},
    {"config.applications", 200, {NULL}, NULL},
    {"config.get", 200, {SHOP, "origins", "true"}, NULL},
    {"config.get_label", 200, {SHOP, "label", "main"}, NULL},
    {"config.file", 200, {SHOP, "label", "main", "path", "shop.yaml"}, NULL},
    {"config.history", 200, {SHOP, "label", "main", "path", "shop.yaml"}, NULL},
    {"config.changes", 200, {SHOP, "label", "main", "from", "main"}, NULL},
    {"config.refresh", 200, {NULL}, NULL},
    {"config.seal", 200, {NULL}, "secret"},
    {"config.validate", 200, {NULL}, "{'files':{'a.yaml':'a: [1, x]\\nb: {c: ${a}}'}}"},
    {"spring.document", 200, {"file", "shop-prod.yml"}, NULL},
    {"spring.document", 200, {"file", "shop-prod.properties"}, NULL},
    {"spring.sources", 200, {SPRING_SHOP}, NULL},
    {"spring.sources_label", 200, {SPRING_SHOP, "label", "main"}, NULL},
    {"spring.file", 200, {SPRING_SHOP, "label", "main", "path", "shop.yaml"}, NULL},
    {"spring.health", 200, {NULL}, NULL},
    {"spring.encrypt_status", 200, {NULL}, NULL},
    {"spring.monitor", 200, {NULL}, "{'commits':[{'modified':['shop.yaml']}]}"},
    {"spring.encrypt", 200, {NULL}, "secret"},
    {"spring.encrypt_for", 200, {SPRING_SHOP}, "secret"},
    {"spring.decrypt", 200, {NULL}, "$cipher"},
    {"spring.decrypt_for", 200, {SPRING_SHOP}, "$cipher"},
};
/* clang-format on */

#endif
