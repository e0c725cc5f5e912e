/* SPDX-License-Identifier: MIT
 *
 * The table of gRPC methods and the corresponding methods of the host; service.c has the rules.
 *
 *   body   field of the request that becomes the body: bytes, or a message that is converted to
 *          JSON
 *   value  field of the reply that receives the response body unchanged
 *   list   field of the reply that receives a response that is a JSON array */
#include "grpc_private.h"
#include "kvs/procedure.h"
#include "kvs/v1/cluster.pb-c.h"
#include "kvs/v1/documents.pb-c.h"
#include "kvs/v1/items.pb-c.h"
#include "kvs/v1/tables.pb-c.h"
#include "kvs/v1/transactions.pb-c.h"

#define KEYED_SIZE_MAX (64u << 10) /* maximum size of a request that has only keys and conditions */
#define VALUE_SIZE_MAX (KVS_VALUE_SIZE_MAX + KEYED_SIZE_MAX)
#define BATCH_SIZE_MAX (KVS_BATCH_BODY_SIZE_MAX + KEYED_SIZE_MAX)
#define INPUT_SIZE_MAX (KVS_PROCEDURE_INPUT_MAX + KEYED_SIZE_MAX)
#define SPEC_SIZE_MAX  (256u << 10)

#define UNARY(path_, method_, request_, reply_, size_)                                             \
    .path = (path_), .method = (method_), .request = &kvs__v1__##request_##__descriptor,           \
    .reply = &kvs__v1__##reply_##__descriptor, .size_max = (size_), .param = field_param,          \
    .serve = unary_serve, .answer = unary_answer
#define PAGES(path_, method_, request_)                                                            \
    .path = (path_), .method = (method_), .request = &kvs__v1__##request_##__descriptor,           \
    .reply = &kvs__v1__item__descriptor, .size_max = KEYED_SIZE_MAX, .param = page_param,          \
    .serve = pages_serve, .answer = pages_answer, .more = pages_more
#define DOCUMENTS(path_, request_, reply_, size_, serve_)                                          \
    .path = (path_), .request = &kvs__v1__##request_##__descriptor,                                \
    .reply = &kvs__v1__##reply_##__descriptor, .size_max = (size_), .param = field_param,          \
    .serve = (serve_), .answer = unary_answer, .has_headers = 1

#define REFLECTION(path_)                                                                          \
    .path = (path_), .size_max = KEYED_SIZE_MAX, .many = 1, .serve = reflection_serve

const struct rpc RPCS[] = {
    {UNARY("/kvs.v1.Items/Put", "items.put", put_request, put_reply, VALUE_SIZE_MAX),
     .body = "value"},
    {UNARY("/kvs.v1.Items/Get", "items.get", get_request, get_reply, KEYED_SIZE_MAX),
     .value = "value"},
    {UNARY("/kvs.v1.Items/Delete", "items.delete", delete_request, delete_reply, KEYED_SIZE_MAX)},
    {PAGES("/kvs.v1.Items/List", "items.list", list_request)},
    {PAGES("/kvs.v1.Items/Query", "items.query", query_request)},
    {UNARY("/kvs.v1.Items/Batch", "items.batch", batch_request, batch_reply, BATCH_SIZE_MAX),
     .body = "operations", .list = "results"},
    {.path = "/kvs.v1.Items/Changes",
     .method = "items.changes",
     .request = &kvs__v1__changes_request__descriptor,
     .reply = &kvs__v1__changes_reply__descriptor,
     .size_max = KEYED_SIZE_MAX,
     .param = changes_param,
     .serve = unary_serve,
     .answer = changes_answer,
     .more = watch_more},
    {.path = "/kvs.v1.Items/Pipeline",
     .size_max = VALUE_SIZE_MAX,
     .many = 1,
     .greets = 1,
     .serve = pipeline_serve},
    {UNARY("/kvs.v1.Items/RunProcedure", "procedures.run", run_procedure_request, procedure_reply,
           INPUT_SIZE_MAX),
     .body = "input", .value = "output"},
    {UNARY("/kvs.v1.Items/ReadProcedure", "procedures.read", read_procedure_request,
           procedure_reply, INPUT_SIZE_MAX),
     .body = "input", .value = "output"},
    {.path = "/grpc.health.v1.Health/Check",
     .size_max = KEYED_SIZE_MAX,
     .serve = health_check_serve,
     .answer = health_check_answer},
    {.path = "/grpc.health.v1.Health/Watch",
     .size_max = KEYED_SIZE_MAX,
     .serve = health_watch_serve,
     .answer = health_watch_answer,
     .more = health_watch_more},
    {REFLECTION("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")},
    {REFLECTION("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo")},
    {.path = "/kvs.v1.Peer/Call", .serve = peer_serve, .answer = peer_answer},
    {.path = "/kvs.v1.Peer/Calls", .many = 1, .serve = peer_serve, .answer = peer_answer},
    {UNARY("/kvs.v1.Tables/Create", "tables.create", create_table_request, table, SPEC_SIZE_MAX),
     .body = "spec"},
    {UNARY("/kvs.v1.Tables/List", "tables.list", list_tables_request, list_tables_reply,
           SPEC_SIZE_MAX)},
    {UNARY("/kvs.v1.Tables/Get", "tables.get", get_table_request, table, SPEC_SIZE_MAX)},
    {UNARY("/kvs.v1.Tables/Alter", "tables.alter", alter_table_request, table, SPEC_SIZE_MAX),
     .body = "patch"},
    {UNARY("/kvs.v1.Tables/Drop", "tables.drop", drop_table_request, drop_table_reply,
           SPEC_SIZE_MAX)},
    {UNARY("/kvs.v1.Tables/Partitions", "tables.partitions", partitions_request, partitions_reply,
           SPEC_SIZE_MAX)},
    {UNARY("/kvs.v1.Cluster/Get", "cluster.get", get_cluster_request, cluster_status,
           SPEC_SIZE_MAX)},
    {UNARY("/kvs.v1.Cluster/Nodes", "nodes.list", nodes_request, nodes_reply, SPEC_SIZE_MAX)},
    {UNARY("/kvs.v1.Cluster/Quorum", "quorum.get", quorum_request, quorum_reply, SPEC_SIZE_MAX)},
    {UNARY("/kvs.v1.Cluster/Configuration", "configuration.get", configuration_request,
           configuration_reply, SPEC_SIZE_MAX)},
    {.path = "/kvs.v1.Cluster/Watch",
     .method = "metadata.get",
     .request = &kvs__v1__watch_request__descriptor,
     .reply = &kvs__v1__map__descriptor,
     .size_max = SPEC_SIZE_MAX,
     .param = watch_param,
     .serve = unary_serve,
     .answer = watch_answer,
     .more = watch_more},
    {.path = "/kvs.v1.Documents/Page",
     .request = &kvs__v1__page_request__descriptor,
     .reply = &kvs__v1__page_reply__descriptor,
     .size_max = KEYED_SIZE_MAX,
     .has_headers = 1,
     .param = documents_page_param,
     .serve = documents_page_serve,
     .answer = unary_answer},
    {.path = "/kvs.v1.Documents/Live",
     .method = "items.live",
     .request = &kvs__v1__live_request__descriptor,
     .reply = &kvs__v1__live_reply__descriptor,
     .size_max = KEYED_SIZE_MAX,
     .param = changes_param,
     .serve = documents_live_serve,
     .answer = changes_answer,
     .more = watch_more},
    {DOCUMENTS("/kvs.v1.Documents/Read", read_request, document_results, BATCH_SIZE_MAX,
               documents_read_serve),
     .method = "items.read", .body = "gets", .list = "results"},
    {DOCUMENTS("/kvs.v1.Documents/Write", write_request, document_results, BATCH_SIZE_MAX,
               documents_write_serve),
     .method = "items.batch", .body = "operations", .list = "results"},
    {DOCUMENTS("/kvs.v1.Transactions/Commit", commit_request, transaction_results, BATCH_SIZE_MAX,
               transactions_commit_serve),
     .method = "transactions.commit", .body = "operations", .list = "results"},
    {DOCUMENTS("/kvs.v1.Transactions/Read", consistent_read_request, transaction_results,
               BATCH_SIZE_MAX, transactions_read_serve),
     .method = "transactions.read", .body = "operations", .list = "results"},
    {.path = NULL},
};
