/* SPDX-License-Identifier: MIT
 *
 * The state as canonical JSON; see state.h. load.c reads it.
 *
 *   {"format":2,"version":N,"cluster_id":"..","secret":"hex","next_table_id":N,
 *    "dropped_epoch":N,"unclean_elections":N,"settings":{name: number},
 *    "members":[{"id","endpoints":[..],"level":N,"rack"}],    the last only if it is set
 *    "nodes":[{"id","rack","incarnation":hex,"node_epoch","registered_at","state","drain",
 *              "disk":hex,"endpoints":[..],
 *              "lacks":N,"redis_prefix":"..",                               each only if set
 *              "progress":N,"progress_at":N,"set_back":1,"misses":[slot..]}],   each only if set
 *    "tables":[{"id","name","seed":hex,"created_at","changed","next_index_id","spec":{..},
 *               "partitions":["<numbers>",..],
 *               "provisional_until":N,"min_isr_wanted":N,       each only if it is set
 *               "alter_count":N,"altered_at":N,"unsynced_until":N,        likewise
 *               "unchecked_from":id,"refused_indexes":[{"name","reason"}..],  likewise
 *               "check_id":id,"scan":{..},"duplicates":[..],              likewise
 *               "unchecked_changes":[..],                                 likewise; index_checks.c
 *               "leaving_epochs":[..],"renewals":[{"from","to"}..],       likewise
 *               "procedures":N,"archived":1,"factor_meant":1,             likewise
 *               "restore":{..},                                           likewise
 *               "rename_count":N,"former_names":[{"name","until"}],       likewise
 *               "first_id":N,"roots":N,"split_at":N,"formers":[..]}],     likewise
 *    "jobs":[[id,kind,state,created_at,finished_at,total,table,partition,begun,"node",[target],
 *             [left,lack_slot,lack_bytes]]],          the last only if it is guided
 *    "renaming":{"version","sides":[{"table","name"}]},      only while one is running
 *    "marks":[{"id","mark":N}],                       only if there are any
 *    "level":N,                                       only from level 3 on
 *    "short_leases":true,"far":true,                  each only if it is set
 *    "leader_zone_option":"<zone>",                   only if it is set
 *    "former_leases":N,"former_leases_until":N,       both only if they are set
 *    "tokens":"<lines>","tokens_version":N,           both only if there has been a token
 *    "outages":"<lines>","lasting":"<object>",        each only if there are any
 *    "procedures":[name..],"prefixes":"<list>",       likewise
 *    "revoked":"<lines>",                             likewise
 *    "eras":[..],"lost":[..],                         likewise; see ../../history.h
 *    "rebuilt":N,"interim_id":"..","plan":"<text>",   likewise; see rebuild.c
 *    "interim_tables":N,"offerers":"<lines>","declined":true,       likewise
 *    "split":{..},                                    likewise; see split.c
 *    "losses":"<object>",                             likewise
 *    "archives":"<object>","turns":"<object>","claims":"<object>"}  likewise
 *
 * A partition is a string of decimal numbers separated by spaces: leader slot + 1 (0: none), leader
 * epoch, partition epoch, adding_count, handed, number of unclean elections, then the lists
 * replicas, ISR, ELR, last known ELR and target, each preceded by its length. Unless all are 0,
 * unclean_epoch, probation_epoch, elr_restarted and the list of damaged replicas follow, and then
 * 1 + the doubted one, and then unawaited_epoch, swap_epoch and the lists of those that are left
 * out, late and keeping, as far as any is set. This has to be compact and fast, because
 * there may be 100,000 partitions, and the consensus thread waits until the snapshot is complete.
 *
 * Format 1 had no members, jobs, disks or drains, and wrote a partition as [leader,leader_epoch,
 * partition_epoch,[replicas],[isr],[elr]]. */
#include <inttypes.h>
#include <sodium.h>

#include "kvs/support.h"
#include "machine.h"

#define PARTITION_TEXT_MAX (12u * 11u + 9u * (META_SLOT_MAX + 1u) * 6u)

static json_t *hex64(uint64_t v)
{
    return json_sprintf("%016" PRIx64, v);
}

json_t *slots_json(const uint16_t *slots, uint8_t count)
{
    json_t *list = json_array();

    for (uint8_t i = 0; i < count; i++) {
        (void)json_array_append_new(list, json_integer(slots[i]));
    }
    return list;
}

json_t *endpoints_json(const struct meta_endpoint *list, uint32_t count)
{
    json_t *urls = json_array();

    for (uint32_t i = 0; i < count; i++) {
        (void)json_array_append_new(urls, json_string(list[i].url));
    }
    return urls;
}

static json_t *unless_zero(uint64_t v)
{
    return v == 0 ? NULL : json_integer((json_int_t)v);
}

static json_t *node_json(const struct meta_node *n)
{
    return json_pack(
        "{s:s, s:s, s:o, s:I, s:I, s:i, s:i, s:o, s:o, s:o*, s:o*, s:o*, s:o*, s:o*, s:s*}", "id",
        n->id, "rack", n->rack, "incarnation", hex64(n->incarnation), "node_epoch",
        (json_int_t)n->node_epoch, "registered_at", (json_int_t)n->registered_at, "state",
        (int)n->state, "drain", (int)n->drain, "disk", hex64(n->disk), "endpoints",
        endpoints_json(n->endpoints, n->endpoint_count), "progress", unless_zero(n->progress),
        "progress_at", unless_zero(n->progress_at), "set_back", unless_zero(n->was_set_back),
        "misses", n->misses.count == 0 ? NULL : slots_json(n->misses.at, n->misses.count), "lacks",
        unless_zero(n->lacks), "redis_prefix", n->redis_prefix[0] == '\0' ? NULL : n->redis_prefix);
}

static json_t *job_json(const struct meta_job *j)
{
    return json_pack("[I, i, i, I, I, I, I, I, I, s, o, o*]", (json_int_t)j->id, (int)j->kind,
                     (int)j->state, (json_int_t)j->created_at, (json_int_t)j->finished_at,
                     (json_int_t)j->total, (json_int_t)j->table, (json_int_t)j->partition,
                     (json_int_t)j->begun, j->node, slots_json(j->target, j->target_count),
                     j->is_guided ? json_pack("[I, I, I]", (json_int_t)j->left,
                                              (json_int_t)j->lack_slot, (json_int_t)j->lack_bytes)
                                  : unless_zero(j->state == JOB_CANCELED ? j->left : 0));
}

static char *put_number(char *at, uint64_t v)
{
    char digits[20];
    int n = 0;

    do {
        digits[n++] = (char)('0' + v % 10);
        v /= 10;
    } while (v > 0);
    while (n > 0) {
        *at++ = digits[--n];
    }
    *at++ = ' ';
    return at;
}

static char *put_slots(char *at, const uint16_t *slots, uint8_t count)
{
    at = put_number(at, count);
    for (uint8_t i = 0; i < count; i++) {
        at = put_number(at, slots[i]);
    }
    return at;
}

static char *put_those_in(char *at, const struct meta_partition *p, uint32_t set)
{
    const struct slots those = state_slots_in(p, set);

    return put_slots(at, those.at, those.count);
}

static json_t *partition_json(const struct meta_partition *p)
{
    const struct slots doubted = state_slots_in(p, 1u << STANDING_DOUBTED);
    const int has_level_7 = p->unawaited_epoch != 0 || state_count_in(p, IN_LEFT_OUT | IN_KEPT) > 0;
    const int has_level_6 = doubted.count > 0 || has_level_7;
    char text[PARTITION_TEXT_MAX], *at = text;

    at = put_number(at, (uint64_t)((int64_t)p->leader + 1));
    at = put_number(at, p->leader_epoch);
    at = put_number(at, p->partition_epoch);
    at = put_number(at, p->adding_count);
    at = put_number(at, p->handed);
    at = put_number(at, p->unclean);
    at = put_slots(at, p->replicas, p->replica_count);
    at = put_those_in(at, p, IN_ISR);
    at = put_those_in(at, p, IN_ELR);
    at = put_those_in(at, p, IN_LAST_KNOWN);
    at = put_slots(at, p->target, p->target_count);
    if ((p->unclean_epoch | p->probation_epoch | p->elr_restarted) != 0 ||
        state_count_in(p, IN_DAMAGED) > 0 || has_level_6) {
        at = put_number(at, p->unclean_epoch);
        at = put_number(at, p->probation_epoch);
        at = put_number(at, p->elr_restarted);
        at = put_those_in(at, p, IN_DAMAGED);
    }
    if (has_level_6) {
        at = put_number(at, doubted.count == 0 ? 0 : doubted.at[0] + 1u);
    }
    if (has_level_7) {
        at = put_number(at, p->unawaited_epoch);
        at = put_number(at, p->swap_epoch);
        at = put_those_in(at, p, IN_LEFT_OUT);
        at = put_those_in(at, p, IN_LATE);
        at = put_those_in(at, p, IN_KEEPING);
    }
    return json_stringn_nocheck(text, (size_t)(at - 1 - text));
}

static json_t *table_json(const struct meta_table *t)
{
    json_t *parts = json_array(), *o;

    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        (void)json_array_append_new(parts, partition_json(&t->partitions[i]));
    }
    o = json_pack(
        "{s:I, s:s, s:o, s:I, s:I, s:I, s:o, s:o, s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, "
        "s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, s:o*}",
        "id", (json_int_t)t->id, "name", t->name, "seed", hex64(t->seed), "created_at",
        (json_int_t)t->created_at, "changed", (json_int_t)t->changed, "next_index_id",
        (json_int_t)t->next_index_id, "spec", spec_json(&t->spec), "partitions", parts,
        "provisional_until", unless_zero(t->provisional_until), "min_isr_wanted",
        unless_zero(t->min_isr_wanted), "alter_count", unless_zero(t->alter_count), "altered_at",
        unless_zero(t->altered_at), "unsynced_until", unless_zero(t->unsynced_until), "first_id",
        unless_zero(t->first_id), "roots", unless_zero(t->roots), "split_at",
        unless_zero(t->split_at), "formers", formers_json(t), "procedures",
        unless_zero(t->procedures), "archived", unless_zero(t->was_archived), "factor_meant",
        unless_zero(t->is_factor_meant), "closed", unless_zero(t->closed), "closed_at",
        unless_zero(t->closed_at), "restore",
        t->restore.stage == RESTORE_NONE ? NULL : restore_json(&t->restore));
    return index_checks_save(t, renewals_save(t, names_save(t, o)));
}

static json_t *settings_json(const struct meta_state *s)
{
    json_t *o = json_object();

    for (int i = 0; i < SETTING_COUNT; i++) {
        if (s->settings[i] != UINT64_MAX) {
            (void)json_object_set_new(o, SETTINGS[i].name,
                                      json_integer((json_int_t)s->settings[i]));
        }
    }
    leader_zone_save(s, o);
    return o;
}

/* All lists, or NULL. */
static json_t *lists_json(const struct meta_state *s)
{
    json_t *nodes = json_array(), *tables = json_array(), *members = json_array(),
           *jobs = json_array();
    int whole;

    for (uint32_t i = 0; i < s->node_count; i++) {
        (void)json_array_append_new(nodes, node_json(&s->nodes[i]));
    }
    for (uint32_t i = 0; i < s->table_count; i++) {
        (void)json_array_append_new(tables, table_json(s->tables[i]));
    }
    for (uint32_t i = 0; i < s->member_count; i++) {
        const struct meta_member *m = &s->members[i];

        (void)json_array_append_new(
            members, json_pack("{s:s, s:o, s:I, s:s*}", "id", m->id, "endpoints",
                               endpoints_json(m->endpoints, m->endpoint_count), "level",
                               (json_int_t)m->level, "rack", m->rack[0] == '\0' ? NULL : m->rack));
    }
    for (uint32_t i = 0; i < s->job_count; i++) {
        (void)json_array_append_new(jobs, job_json(&s->jobs[i]));
    }
    whole = json_array_size(nodes) == s->node_count && json_array_size(tables) == s->table_count &&
            json_array_size(members) == s->member_count && json_array_size(jobs) == s->job_count;
    if (!whole) {
        json_decref(nodes);
        json_decref(tables);
        json_decref(members);
        json_decref(jobs);
        return NULL;
    }
    return json_pack("{s:o, s:o, s:o, s:o}", "nodes", nodes, "tables", tables, "members", members,
                     "jobs", jobs);
}

void tokens_save(const struct meta_state *s, json_t *root)
{
    struct kvs_slice text = state_tokens(s);

    (void)json_object_set_new(root, "tokens", json_stringn(text.ptr, text.len));
    (void)json_object_set_new(root, "tokens_version", json_integer((json_int_t)s->tokens_version));
}

void former_leases_save(const struct meta_state *s, json_t *o)
{
    if (s->former_leases_until_ms > 0) {
        (void)json_object_set_new(o, "former_leases",
                                  json_integer((json_int_t)s->former_leases_ms));
        (void)json_object_set_new(o, "former_leases_until",
                                  json_integer((json_int_t)s->former_leases_until_ms));
    }
}

void history_save(const struct meta_state *s, json_t *root)
{
    if (s->history.count > 0) {
        (void)json_object_set_new(root, "eras", history_json(&s->history));
    }
    if (state_is_set_back(s)) {
        (void)json_object_set_new(root, "lost", seen_map_json(&s->lost));
    }
    if (s->rebuilt != 0) {
        (void)json_object_set_new(root, "rebuilt", json_integer((json_int_t)s->rebuilt));
        (void)json_object_set_new(root, "interim_id", json_string(s->interim_id));
    }
    if (s->interim_tables != 0) {
        (void)json_object_set_new(root, "interim_tables", json_integer(s->interim_tables));
    }
}

static void text_save(json_t *root, const char *name, const struct kvs_buf *text)
{
    if (text->len > 0) {
        (void)json_object_set_new(root, name, json_stringn(text->ptr, text->len));
    }
}

char *state_save(const struct meta_state *s)
{
    json_t *root = lists_json(s);
    char secret[2 * META_SECRET_SIZE + 1], *text;

    (void)sodium_bin2hex(secret, sizeof secret, s->secret, sizeof s->secret);
    if (root == NULL ||
        json_object_update_new(
            root, json_pack("{s:i, s:I, s:s, s:s, s:I, s:I, s:I, s:o}", "format", META_FORMAT,
                            "version", (json_int_t)s->version, "cluster_id", s->cluster_id,
                            "secret", secret, "next_table_id", (json_int_t)s->next_table_id,
                            "dropped_epoch", (json_int_t)s->dropped_epoch, "unclean_elections",
                            (json_int_t)s->unclean_elections, "settings", settings_json(s))) != 0) {
        json_decref(root);
        return NULL;
    }
    if (s->tokens_version > 0) {
        tokens_save(s, root);
    }
    if (s->level > 0) {
        (void)json_object_set_new(root, "level", json_integer(s->level));
    }
    if (s->origin > 0) {
        (void)json_object_set_new(root, "origin", json_integer(s->origin));
    }
    if (s->short_leases) {
        (void)json_object_set_new(root, "short_leases", json_true());
    }
    if (s->is_far) {
        (void)json_object_set_new(root, "far", json_true());
    }
    if (s->leader_zone_option[0] != '\0') {
        (void)json_object_set_new(root, "leader_zone_option", json_string(s->leader_zone_option));
    }
    former_leases_save(s, root);
    history_save(s, root);
    marks_save(s, root);
    used_names_save(s, root);
    procedures_save(s, root);
    text_save(root, "prefixes", &s->prefixes);
    split_save(s, root);
    if (s->renaming.version != 0) {
        (void)json_object_set_new(root, "renaming", renaming_json(s));
    }
    text_save(root, "revoked", &s->revoked);
    text_save(root, "outages", &s->outages);
    text_save(root, "lasting", &s->lasting);
    text_save(root, "archives", &s->archives);
    text_save(root, "turns", &s->turns);
    text_save(root, "losses", &s->losses);
    text_save(root, "claims", &s->claims);
    if (s->has_declined) {
        (void)json_object_set_new(root, "declined", json_true());
    }
    text_save(root, "offerers", &s->offerers);
    text_save(root, "plan", &s->plan);
    text = json_dumps(root, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(root);
    return text;
}
