/* SPDX-License-Identifier: MIT
 *
 * Reads what save.c wrote. A snapshot comes from disk or from another server: nothing in it is
 * trusted. */
#include <inttypes.h>
#include <stdlib.h>

#include "kvs/support.h"
#include "machine.h"

static const struct kvs_mem_tag TAG = {"metadata.state"};

static int load_u64(const json_t *o, const char *key, uint64_t max, uint64_t *ret_v)
{
    const json_t *v = json_object_get(o, key);

    if (!json_is_integer(v) || json_integer_value(v) < 0 || (uint64_t)json_integer_value(v) > max) {
        return KVS_ECORRUPT;
    }
    *ret_v = (uint64_t)json_integer_value(v);
    return 0;
}

/* Leaves *ret_v unchanged if the member is missing. */
static int load_optional(const json_t *o, const char *key, uint64_t max, uint64_t *ret_v)
{
    return json_object_get(o, key) == NULL ? 0 : load_u64(o, key, max, ret_v);
}

static int load_text(const json_t *o, const char *key, char *dst, size_t size)
{
    const char *text = json_string_value(json_object_get(o, key));

    if (text == NULL || strlen(text) >= size) {
        return KVS_ECORRUPT;
    }
    memcpy(dst, text, strlen(text) + 1);
    return 0;
}

static int load_hex(const json_t *o, const char *key, uint64_t *ret_v)
{
    char text[17];

    if (load_text(o, key, text, sizeof text) != 0 || strlen(text) != 16 ||
        strspn(text, "0123456789abcdef") != 16) {
        return KVS_ECORRUPT;
    }
    *ret_v = strtoull(text, NULL, 16);
    return 0;
}

static int load_urls(const json_t *urls, struct meta_endpoint *list, uint32_t *ret_count)
{
    if (json_array_size(urls) > META_ENDPOINT_MAX) {
        return KVS_ECORRUPT;
    }
    for (size_t i = 0; i < json_array_size(urls); i++) {
        const char *url = json_string_value(json_array_get(urls, i));

        if (url == NULL || strlen(url) >= sizeof list->url) {
            return KVS_ECORRUPT;
        }
        memcpy(list[i].url, url, strlen(url) + 1);
    }
    *ret_count = (uint32_t)json_array_size(urls);
    return 0;
}

static int load_node(const json_t *o, struct meta_node *n)
{
    const json_t *misses = json_object_get(o, "misses");
    uint64_t state, drain = 0, lacks = 0;

    memset(n, 0, sizeof *n);
    if (load_text(o, "id", n->id, sizeof n->id) != 0 ||
        load_text(o, "rack", n->rack, sizeof n->rack) != 0 ||
        load_hex(o, "incarnation", &n->incarnation) != 0 ||
        load_u64(o, "node_epoch", INT64_MAX, &n->node_epoch) != 0 ||
        load_u64(o, "registered_at", INT64_MAX, &n->registered_at) != 0 ||
        load_optional(o, "progress", INT64_MAX, &n->progress) != 0 ||
        load_optional(o, "progress_at", INT64_MAX, &n->progress_at) != 0 ||
        load_optional(o, "lacks", UINT32_MAX, &lacks) != 0 ||
        (json_object_get(o, "redis_prefix") != NULL &&
         load_text(o, "redis_prefix", n->redis_prefix, sizeof n->redis_prefix) != 0) ||
        load_u64(o, "state", NODE_REMOVED, &state) != 0 ||
        (json_object_get(o, "drain") != NULL &&
         load_u64(o, "drain", DRAIN_OPERATOR | DRAIN_SHUTDOWN | DRAIN_DISK | DRAIN_SIDELINED,
                  &drain) != 0) ||
        (misses != NULL &&
         load_slots(misses, META_NODE_MAX, n->misses.at, &n->misses.count) != 0) ||
        (json_object_get(o, "disk") != NULL && load_hex(o, "disk", &n->disk) != 0)) {
        return KVS_ECORRUPT;
    }
    n->state = (uint32_t)state;
    n->drain = (uint32_t)drain;
    n->lacks = (uint32_t)lacks;
    n->was_set_back = json_object_get(o, "set_back") != NULL;
    return load_urls(json_object_get(o, "endpoints"), n->endpoints, &n->endpoint_count);
}

int load_slots(const json_t *list, uint32_t node_count, uint16_t *slots, uint8_t *ret_count)
{
    if (!json_is_array(list) || json_array_size(list) > META_SLOT_MAX) {
        return KVS_ECORRUPT;
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        json_int_t slot = json_integer_value(json_array_get(list, i));

        if (slot < 0 || slot >= (json_int_t)node_count ||
            state_slot_in(slots, (uint8_t)i, (uint32_t)slot)) {
            return KVS_ECORRUPT;
        }
        slots[i] = (uint16_t)slot;
    }
    *ret_count = (uint8_t)json_array_size(list);
    return 0;
}

static int all_in(const uint16_t *slots, uint8_t count, const struct meta_partition *p)
{
    for (uint8_t i = 0; i < count; i++) {
        if (!state_slot_in(p->replicas, p->replica_count, slots[i])) {
            return 0;
        }
    }
    return 1;
}

static int partition_whole(const struct meta_partition *p)
{
    uint16_t leader = (uint16_t)p->leader;

    return p->replica_count > 0 && p->adding_count <= p->replica_count &&
           (p->target_count > 0 || (p->adding_count == 0 && !p->handed)) &&
           all_in(p->target, p->target_count, p) && (p->leader < 0 || all_in(&leader, 1, p));
}

/* Gives a list of replicas their standing, unless an earlier list has named them. */
static int standings_take(struct meta_partition *p, const struct slots *list,
                          enum standing standing)
{
    if (!all_in(list->at, list->count, p)) {
        return KVS_ECORRUPT;
    }
    for (uint8_t i = 0; i < list->count; i++) {
        if (state_is_in(p, list->at[i], 1u << STANDING_BEHIND)) {
            roster_add(p, list->at[i], standing);
        }
    }
    return 0;
}

/* Reads the next number, which ends at a space or the end of the text. */
static int text_number(const char **at, uint64_t max, uint64_t *ret_v)
{
    const char *p = *at;
    uint64_t v = 0;

    while (*p >= '0' && *p <= '9' && v <= max) {
        v = v * 10 + (uint64_t)(*p++ - '0');
    }
    if (p == *at || v > max || (*p != ' ' && *p != '\0')) {
        return KVS_ECORRUPT;
    }
    *at = *p == ' ' ? p + 1 : p;
    *ret_v = v;
    return 0;
}

/* Reads a length and as many node slots. Refuses duplicates. */
static int text_slots(const char **at, uint32_t node_count, uint16_t *slots, uint8_t *ret_count)
{
    uint64_t count, slot;

    if (text_number(at, META_SLOT_MAX, &count) != 0) {
        return KVS_ECORRUPT;
    }
    for (uint64_t i = 0; i < count; i++) {
        if (text_number(at, UINT16_MAX, &slot) != 0 || slot >= node_count ||
            state_slot_in(slots, (uint8_t)i, (uint32_t)slot)) {
            return KVS_ECORRUPT;
        }
        slots[i] = (uint16_t)slot;
    }
    *ret_count = (uint8_t)count;
    return 0;
}

static int text_standings(const char **at, uint32_t node_count, struct meta_partition *p,
                          enum standing standing)
{
    struct slots list = {0};

    return text_slots(at, node_count, list.at, &list.count) != 0
               ? KVS_ECORRUPT
               : standings_take(p, &list, standing);
}

static int load_text_kept(const char *at, uint32_t node_count, struct meta_partition *p)
{
    uint64_t unawaited_epoch, swap_epoch;

    if (text_number(&at, UINT32_MAX, &unawaited_epoch) != 0 ||
        text_number(&at, UINT32_MAX, &swap_epoch) != 0 ||
        text_standings(&at, node_count, p, STANDING_LEFT_OUT) != 0 ||
        text_standings(&at, node_count, p, STANDING_LATE) != 0 ||
        text_standings(&at, node_count, p, STANDING_KEEPING) != 0 || *at != '\0') {
        return KVS_ECORRUPT;
    }
    p->unawaited_epoch = (uint32_t)unawaited_epoch;
    p->swap_epoch = (uint32_t)swap_epoch;
    return 0;
}

/* Reads the numbers that the feature levels 5 to 7 have added to a partition. */
static int load_text_proof(const char *at, uint32_t node_count, struct meta_partition *p)
{
    uint64_t unclean_epoch, probation_epoch, elr_restarted, doubted = 0;

    if (text_number(&at, UINT32_MAX, &unclean_epoch) != 0 ||
        text_number(&at, UINT32_MAX, &probation_epoch) != 0 ||
        text_number(&at, 1, &elr_restarted) != 0 ||
        text_standings(&at, node_count, p, STANDING_DAMAGED) != 0 ||
        (*at != '\0' && text_number(&at, node_count, &doubted) != 0) ||
        (*at != '\0' && load_text_kept(at, node_count, p) != 0)) {
        return KVS_ECORRUPT;
    }
    p->unclean_epoch = (uint32_t)unclean_epoch;
    p->probation_epoch = (uint32_t)probation_epoch;
    p->elr_restarted = (uint8_t)elr_restarted;
    if (doubted != 0 && state_is_in(p, (uint32_t)doubted - 1, IN_LAST_KNOWN)) {
        roster_add(p, (uint32_t)doubted - 1, STANDING_DOUBTED);
    }
    return 0;
}

static int load_text_partition(const char *at, uint32_t node_count, struct meta_partition *p)
{
    uint64_t leader, leader_epoch, partition_epoch, adding, handed, unclean;

    if (text_number(&at, node_count, &leader) != 0 ||
        text_number(&at, UINT32_MAX, &leader_epoch) != 0 ||
        text_number(&at, UINT32_MAX, &partition_epoch) != 0 ||
        text_number(&at, META_SLOT_MAX, &adding) != 0 || text_number(&at, 1, &handed) != 0 ||
        text_number(&at, UINT32_MAX, &unclean) != 0 ||
        text_slots(&at, node_count, p->replicas, &p->replica_count) != 0 ||
        text_standings(&at, node_count, p, STANDING_IN_SYNC) != 0 ||
        text_standings(&at, node_count, p, STANDING_ELIGIBLE) != 0 ||
        text_standings(&at, node_count, p, STANDING_LAST_KNOWN) != 0 ||
        text_slots(&at, node_count, p->target, &p->target_count) != 0 ||
        (*at != '\0' && load_text_proof(at, node_count, p) != 0)) {
        return KVS_ECORRUPT;
    }
    p->leader = (int32_t)leader - 1;
    p->leader_epoch = (uint32_t)leader_epoch;
    p->partition_epoch = (uint32_t)partition_epoch;
    p->adding_count = (uint8_t)adding;
    p->handed = (uint8_t)handed;
    p->unclean = (uint32_t)unclean;
    return partition_whole(p) ? 0 : KVS_ECORRUPT;
}

static int load_partition(const json_t *v, uint32_t node_count, struct meta_partition *p)
{
    json_int_t leader = json_integer_value(json_array_get(v, 0));
    json_int_t leader_epoch = json_integer_value(json_array_get(v, 1));
    json_int_t partition_epoch = json_integer_value(json_array_get(v, 2));
    struct slots isr = {0}, elr = {0};

    if (json_is_string(v)) {
        return load_text_partition(json_string_value(v), node_count, p);
    }
    if (json_array_size(v) != 6 || leader < -1 || leader >= (json_int_t)node_count ||
        leader_epoch < 0 || leader_epoch > UINT32_MAX || partition_epoch < 0 ||
        partition_epoch > UINT32_MAX ||
        load_slots(json_array_get(v, 3), node_count, p->replicas, &p->replica_count) != 0 ||
        load_slots(json_array_get(v, 4), node_count, isr.at, &isr.count) != 0 ||
        load_slots(json_array_get(v, 5), node_count, elr.at, &elr.count) != 0 ||
        standings_take(p, &isr, STANDING_IN_SYNC) != 0 ||
        standings_take(p, &elr, STANDING_ELIGIBLE) != 0) {
        return KVS_ECORRUPT;
    }
    p->leader = (int32_t)leader;
    p->leader_epoch = (uint32_t)leader_epoch;
    p->partition_epoch = (uint32_t)partition_epoch;
    return partition_whole(p) ? 0 : KVS_ECORRUPT;
}

static int load_guidance(json_t *v, uint32_t node_count, struct meta_job *j)
{
    json_int_t left, slot, bytes;

    if (v == NULL) {
        return j->kind == JOB_REPAIR ? KVS_ECORRUPT : 0;
    }
    if (j->state == JOB_CANCELED && j->kind != JOB_REPAIR && json_unpack(v, "I", &left) == 0) {
        j->left = (uint32_t)left; /* it was not guided */
        return left <= 0 || left > INT32_MAX ? KVS_ECORRUPT : 0;
    }
    if (json_unpack(v, "[III]", &left, &slot, &bytes) != 0 || (uint64_t)left > INT32_MAX ||
        bytes < 0 || (uint64_t)slot >= node_count + (slot == 0 && bytes == 0)) {
        return KVS_ECORRUPT;
    }
    j->is_guided = 1;
    j->left = (uint32_t)left;
    j->lack_slot = (uint32_t)slot;
    j->lack_bytes = (uint64_t)bytes;
    return 0;
}

static int load_job(const json_t *v, uint32_t node_count, struct meta_job *j)
{
    static const uint64_t MAX[9] = {INT64_MAX,  JOB_RESTORE, JOB_CANCELED,
                                    INT64_MAX,  INT64_MAX,   UINT32_MAX,
                                    UINT32_MAX, UINT32_MAX,  SPLIT_FAULTS - 1};
    const char *node = json_string_value(json_array_get(v, 9));
    uint64_t n[9];

    for (size_t i = 0; i < KVS_ARRAY_COUNT(n); i++) {
        const json_t *e = json_array_get(v, i);

        if (!json_is_integer(e) || json_integer_value(e) < 0 ||
            (uint64_t)json_integer_value(e) > MAX[i]) {
            return KVS_ECORRUPT;
        }
        n[i] = (uint64_t)json_integer_value(e);
    }
    if (node == NULL || strlen(node) >= sizeof j->node) {
        return KVS_ECORRUPT;
    }
    *j = (struct meta_job){.id = n[0],
                           .kind = (uint32_t)n[1],
                           .state = (uint32_t)n[2],
                           .created_at = n[3],
                           .finished_at = n[4],
                           .total = (uint32_t)n[5],
                           .table = (uint32_t)n[6],
                           .partition = (uint32_t)n[7],
                           .begun = (uint32_t)n[8]};
    memcpy(j->node, node, strlen(node) + 1);
    return load_guidance(json_array_get(v, 11), node_count, j) != 0
               ? KVS_ECORRUPT
               : load_slots(json_array_get(v, 10), node_count, j->target, &j->target_count);
}

/* Reads the metadata servers, which format 1 did not list. */
static int load_members(struct meta_state *s, const json_t *list)
{
    size_t i;
    json_t *v;

    if (json_array_size(list) > META_MEMBER_MAX) {
        return KVS_ECORRUPT;
    }
    json_array_foreach(list, i, v)
    {
        struct meta_member *m = &s->members[i];
        uint64_t level = 0;

        if (load_text(v, "id", m->id, sizeof m->id) != 0 ||
            (json_object_get(v, "level") != NULL &&
             load_u64(v, "level", UINT32_MAX, &level) != 0) ||
            (json_object_get(v, "rack") != NULL &&
             load_text(v, "rack", m->rack, sizeof m->rack) != 0) ||
            load_urls(json_object_get(v, "endpoints"), m->endpoints, &m->endpoint_count) != 0 ||
            (i > 0 && strcmp(s->members[i - 1].id, m->id) >= 0)) {
            return KVS_ECORRUPT;
        }
        m->level = (uint32_t)level;
        s->member_count++;
    }
    return 0;
}

/* Whether the job is valid: a reassignment must name a partition that exists or once existed. */
static int job_whole(const struct meta_state *s, const struct meta_job *j)
{
    const struct meta_table *t = state_table_by_id(s, j->table);

    if (j->kind == JOB_REPLICATE) {
        return j->min_isr > 0 && j->min_isr <= META_REPLICA_MAX;
    }
    return j->kind != JOB_REASSIGN || t == NULL ||
           (j->partition < t->spec.partitions && j->target_count > 0);
}

static int load_jobs(struct meta_state *s, const json_t *list)
{
    size_t i;
    json_t *v;

    if (json_array_size(list) == 0) {
        return 0;
    }
    if (json_array_size(list) > META_JOB_MAX) {
        return KVS_ECORRUPT;
    }
    s->jobs = kvs_calloc(s->host, &TAG, META_JOB_MAX * sizeof *s->jobs);
    if (s->jobs == NULL) {
        return KVS_ENOMEM;
    }
    json_array_foreach(list, i, v)
    {
        if (load_job(v, s->node_count, &s->jobs[i]) != 0 || !job_whole(s, &s->jobs[i]) ||
            (i > 0 && s->jobs[i - 1].id >= s->jobs[i].id)) {
            return KVS_ECORRUPT;
        }
        s->job_count++;
        s->jobs_running += s->jobs[i].state == JOB_RUNNING;
    }
    return 0;
}

static int load_index_ids(const json_t *list, struct meta_spec *spec)
{
    for (uint32_t i = 0; i < spec->index_count; i++) {
        uint64_t id;

        if (load_u64(json_array_get(list, i), "id", UINT32_MAX, &id) != 0) {
            return KVS_ECORRUPT;
        }
        spec->indexes[i].id = (uint32_t)id;
    }
    return 0;
}

int load_spec(const json_t *spec, struct meta_table *t)
{
    uint32_t ignored = 1;
    const char *member;

    spec_defaults(&t->spec, 1);
    return spec_parse(spec, SPEC_CREATE, &t->spec, t->name, &ignored, &member, NULL) != 0
               ? KVS_ECORRUPT
               : load_index_ids(json_object_get(spec, "indexes"), &t->spec);
}

static int load_table(struct meta_state *s, const json_t *o, struct meta_table *t)
{
    const json_t *parts = json_object_get(o, "partitions");
    json_t *spec = json_object_get(o, "spec");
    uint64_t id, next_index_id, min_isr_wanted = 0, procedures = 0;

    if (load_u64(o, "id", UINT32_MAX, &id) != 0 ||
        load_u64(o, "next_index_id", UINT32_MAX, &next_index_id) != 0 ||
        load_text(o, "name", t->name, sizeof t->name) != 0 || load_hex(o, "seed", &t->seed) != 0 ||
        load_u64(o, "created_at", INT64_MAX, &t->created_at) != 0 ||
        load_u64(o, "changed", INT64_MAX, &t->changed) != 0 || !json_is_object(spec) ||
        load_optional(o, "provisional_until", INT64_MAX, &t->provisional_until) != 0 ||
        load_optional(o, "unsynced_until", INT64_MAX, &t->unsynced_until) != 0 ||
        load_optional(o, "alter_count", INT64_MAX, &t->alter_count) != 0 ||
        load_optional(o, "altered_at", INT64_MAX, &t->altered_at) != 0 ||
        load_optional(o, "closed", INT64_MAX, &t->closed) != 0 ||
        load_optional(o, "closed_at", INT64_MAX, &t->closed_at) != 0 ||
        load_optional(o, "procedures", UINT32_MAX, &procedures) != 0 ||
        load_optional(o, "min_isr_wanted", META_REPLICA_MAX, &min_isr_wanted) != 0) {
        return KVS_ECORRUPT;
    }
    t->id = (uint32_t)id;
    t->min_isr_wanted = (uint32_t)min_isr_wanted;
    t->procedures = (uint32_t)procedures;
    t->was_archived = json_object_get(o, "archived") != NULL;
    t->is_factor_meant = json_object_get(o, "factor_meant") != NULL;
    t->next_index_id = (uint32_t)next_index_id;
    (void)json_object_set_new(spec, "name", json_string(t->name));
    if (load_spec(spec, t) != 0 || lineage_load(o, t) != 0 || index_checks_load(o, t) != 0 ||
        json_array_size(parts) != t->spec.partitions) {
        t->spec.partitions = 0;
        return KVS_ECORRUPT;
    }
    t->partitions = kvs_calloc(s->host, &TAG, t->spec.partitions * sizeof *t->partitions);
    if (t->partitions == NULL) {
        t->spec.partitions = 0;
        return KVS_ENOMEM;
    }
    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        if (load_partition(json_array_get(parts, i), s->node_count, &t->partitions[i]) != 0) {
            return KVS_ECORRUPT;
        }
    }
    return 0;
}

static int load_lists(struct meta_state *s, const json_t *nodes, const json_t *tables)
{
    size_t node_count = json_array_size(nodes), table_count = json_array_size(tables);

    if (!json_is_array(nodes) || !json_is_array(tables) || node_count > META_NODE_MAX ||
        table_count > META_TABLE_MAX) {
        return KVS_ECORRUPT;
    }
    s->node_cap = (uint32_t)node_count;
    s->table_cap = (uint32_t)table_count;
    s->nodes = node_count == 0 ? NULL : kvs_calloc(s->host, &TAG, node_count * sizeof *s->nodes);
    s->tables = table_count == 0
                    ? NULL
                    : kvs_calloc(s->host, &TAG, table_count * sizeof(struct meta_table *));
    if ((node_count != 0 && s->nodes == NULL) || (table_count != 0 && s->tables == NULL)) {
        s->node_cap = s->nodes == NULL ? 0 : s->node_cap;
        s->table_cap = s->tables == NULL ? 0 : s->table_cap;
        return KVS_ENOMEM;
    }
    for (size_t i = 0; i < node_count; i++, s->node_count++) {
        if (load_node(json_array_get(nodes, i), &s->nodes[i]) != 0) {
            return KVS_ECORRUPT;
        }
    }
    for (size_t i = 0; i < table_count; i++) {
        struct meta_table *t = kvs_calloc(s->host, &TAG, sizeof *t);
        int rc;

        if (t == NULL) {
            return KVS_ENOMEM;
        }
        atomic_init(&t->refs, 1);
        s->tables[s->table_count++] = t;
        rc = load_table(s, json_array_get(tables, i), t);
        if (rc != 0) {
            return rc;
        }
        if (i > 0 && strcmp(s->tables[i - 1]->name, t->name) >= 0) {
            return KVS_ECORRUPT;
        }
    }
    return 0;
}

static int load_settings(struct meta_state *s, const json_t *o)
{
    for (int i = 0; i < SETTING_COUNT; i++) {
        const json_t *v = json_object_get(o, SETTINGS[i].name);

        if (v != NULL && setting_read(&SETTINGS[i], v, &s->settings[i], NULL) != 0) {
            return KVS_ECORRUPT;
        }
    }
    if (leader_zone_read(json_object_get(o, LEADER_ZONE), s->leader_zone, NULL) != 0) {
        return KVS_ECORRUPT;
    }
    return json_is_object(o) ? 0 : KVS_ECORRUPT;
}

static int load_tokens(struct meta_state *s, const json_t *root)
{
    const json_t *text = json_object_get(root, "tokens");
    struct kvs_credential one;
    struct kvs_slice left;
    uint32_t line_n = 0;
    int rc;

    if (text == NULL) {
        return 0;
    }
    kvs_buf_append(&s->tokens, json_string_value(text), json_string_length(text));
    left = kvs_buf_slice(&s->tokens);
    do {
        rc = kvs_credential_next(&left, &line_n, &one, NULL);
    } while (rc > 0);
    return s->tokens.failed ? KVS_ENOMEM
           : rc != 0        ? KVS_ECORRUPT
                            : load_u64(root, "tokens_version", INT64_MAX, &s->tokens_version);
}

static int load_buf(struct kvs_buf *buf, const json_t *text)
{
    if (text != NULL && !json_is_string(text)) {
        return KVS_ECORRUPT;
    }
    kvs_buf_append(buf, json_string_value(text), json_string_length(text));
    return buf->failed ? KVS_ENOMEM : 0;
}

static int former_leases_load(struct meta_state *s, const json_t *root)
{
    int rc = load_u64(root, "former_leases", INT64_MAX, &s->former_leases_ms);

    return rc != 0 ? rc
                   : load_u64(root, "former_leases_until", INT64_MAX, &s->former_leases_until_ms);
}

static int load_rebuild(struct meta_state *s, const json_t *root)
{
    uint64_t interim_tables = 0;
    int rc = load_optional(root, "rebuilt", INT64_MAX, &s->rebuilt);

    if (rc == 0 && s->rebuilt != 0) {
        rc = load_text(root, "interim_id", s->interim_id, sizeof s->interim_id);
    }
    rc = rc != 0 ? rc : load_optional(root, "interim_tables", UINT32_MAX, &interim_tables);
    s->interim_tables = (uint32_t)interim_tables;
    s->has_declined = json_is_true(json_object_get(root, "declined"));
    rc = rc != 0 ? rc : load_buf(&s->offerers, json_object_get(root, "offerers"));
    return rc != 0 ? rc : load_buf(&s->plan, json_object_get(root, "plan"));
}

static int load_rest(struct meta_state *s, const json_t *root)
{
    int rc = load_lists(s, json_object_get(root, "nodes"), json_object_get(root, "tables"));
    uint64_t dropped_epoch, level, origin = 0;

    if (rc == 0 && json_object_get(root, "dropped_epoch") != NULL) {
        rc = load_u64(root, "dropped_epoch", UINT32_MAX, &dropped_epoch);
        s->dropped_epoch = rc == 0 ? (uint32_t)dropped_epoch : 0;
    }
    rc = rc != 0 ? rc : used_names_load(s, root);
    if (rc == 0 && json_object_get(root, "unclean_elections") != NULL) {
        rc = load_u64(root, "unclean_elections", INT64_MAX, &s->unclean_elections);
    }
    if (rc == 0 && json_object_get(root, "former_leases") != NULL) {
        rc = former_leases_load(s, root);
    }
    if (rc == 0 && json_object_get(root, "level") != NULL) {
        rc = load_u64(root, "level", UINT32_MAX, &level);
        s->level = rc == 0 ? (uint32_t)level : 0;
    }
    rc = rc != 0 ? rc : load_optional(root, "origin", UINT32_MAX, &origin);
    s->origin = (uint32_t)origin;
    history_parse(json_object_get(root, "eras"), &s->history);
    s->lost = seen_map_read(json_object_get(root, "lost"));
    s->short_leases = json_is_true(json_object_get(root, "short_leases"));
    s->is_far = json_is_true(json_object_get(root, "far"));
    if (leader_zone_read(json_object_get(root, "leader_zone_option"), s->leader_zone_option,
                         NULL) != 0) {
        rc = KVS_ECORRUPT;
    }
    rc = rc != 0 ? rc : load_members(s, json_object_get(root, "members"));
    rc = rc != 0 ? rc : marks_load(s, root);
    rc = rc != 0 ? rc : procedures_load(s, root);
    rc = rc != 0 ? rc : load_buf(&s->prefixes, json_object_get(root, "prefixes"));
    rc = rc != 0 ? rc : load_jobs(s, json_object_get(root, "jobs"));
    rc = rc != 0 ? rc : split_load(s, root);
    rc = rc != 0 ? rc : renaming_load(s, json_object_get(root, "renaming"));
    rc = rc != 0 ? rc : load_tokens(s, root);
    rc = rc != 0 ? rc : load_buf(&s->revoked, json_object_get(root, "revoked"));
    rc = rc != 0 ? rc : load_buf(&s->outages, json_object_get(root, "outages"));
    rc = rc != 0 ? rc : load_buf(&s->archives, json_object_get(root, "archives"));
    rc = rc != 0 ? rc : load_buf(&s->turns, json_object_get(root, "turns"));
    rc = rc != 0 ? rc : load_buf(&s->losses, json_object_get(root, "losses"));
    rc = rc != 0 ? rc : load_buf(&s->claims, json_object_get(root, "claims"));
    return rc == 0 ? load_buf(&s->lasting, json_object_get(root, "lasting")) : rc;
}

static int load_root(struct meta_state *s, const json_t *root, struct kvs_error *err)
{
    uint64_t format, next_table_id;
    int rc;

    if (!json_is_object(root) || load_u64(root, "format", INT64_MAX, &format) != 0) {
        return kvs_err(err, KVS_ECORRUPT, "the metadata snapshot is not a kvs snapshot");
    }
    if (format == 0 || format > META_FORMAT) {
        return kvs_err(err, KVS_EFORMAT,
                       "the metadata snapshot is in format %" PRIu64
                       ", but this version of kvs reads only formats up to %d",
                       format, META_FORMAT);
    }
    rc = load_u64(root, "next_table_id", UINT32_MAX, &next_table_id);
    s->next_table_id = rc == 0 ? (uint32_t)next_table_id : 1;
    rc = rc != 0 ? rc : load_u64(root, "version", INT64_MAX, &s->version);
    rc = rc != 0 ? rc : load_text(root, "cluster_id", s->cluster_id, sizeof s->cluster_id);
    rc = rc != 0 ? rc : state_secret(json_string_value(json_object_get(root, "secret")), s->secret);
    rc = rc != 0 ? rc : load_settings(s, json_object_get(root, "settings"));
    rc = rc != 0 ? rc : load_rest(s, root);
    rc = rc != 0 ? rc : load_rebuild(s, root);
    return rc == 0 ? 0 : kvs_err(err, rc, "metadata snapshot: %s", kvs_code_text(rc));
}

int state_load(struct meta_state *s, struct kvs_slice bytes, struct kvs_error *err)
{
    json_t *root = json_loadb(bytes.ptr, bytes.len, JSON_REJECT_DUPLICATES, NULL);
    struct meta_state fresh;
    int rc;

    state_init(&fresh, s->host);
    rc = load_root(&fresh, root, err);
    json_decref(root);
    if (rc != 0) {
        state_fini(&fresh);
        return rc;
    }
    state_fini(s);
    *s = fresh;
    return 0;
}
