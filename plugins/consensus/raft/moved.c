/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: where members are that have left the address in the log's list.
 *
 * The library cannot change the address of a member. But a member that has moved connects to all
 * others, and tells them where it is. Once a link to that address has worked, each of them notes it
 * in the file consensus/moved: a line with the listed address and the present one. */
#include <stdio.h>

#include "raft_private.h"

#define MOVED_PATH "consensus/moved"
#define MOVED_HEAD "kvs-consensus-moved 1\n"

KVS_STATIC_ASSERT(RAFT_ADDRESS_SIZE > 200, "the size in the format of raft_moved_load");
KVS_STATIC_ASSERT(sizeof MOVED_HEAD + KVS_CONSENSUS_MEMBER_MAX * sizeof(struct raft_move) <
                      RAFT_TEXT_SIZE,
                  "all moves fit into the file");

/* Without the file, members that have moved are still found when they connect. */
void raft_moved_load(struct raft_plugin *self)
{
    char text[RAFT_TEXT_SIZE];
    const char *at = text + strlen(MOVED_HEAD);
    int is_checked = 0, len = 0;

    self->move_count = 0;
    if (raft_text_read(self, MOVED_PATH, text, &is_checked, NULL) != 0 || !is_checked ||
        strncmp(text, MOVED_HEAD, strlen(MOVED_HEAD)) != 0) {
        return;
    }
    for (; self->move_count < KVS_CONSENSUS_MEMBER_MAX; at += len) {
        struct raft_move *m = &self->moves[self->move_count];

        if (sscanf(at, "%200s %200s%n", m->listed, m->present, &len) != 2) {
            return;
        }
        self->move_count++;
    }
}

static void moves_save(struct raft_plugin *self)
{
    char text[RAFT_TEXT_SIZE] = MOVED_HEAD;
    size_t len = strlen(text);
    struct kvs_error err = {0};

    for (uint32_t i = 0; i < self->move_count; i++) {
        len += (size_t)snprintf(text + len, sizeof text - len, "%s %s\n", self->moves[i].listed,
                                self->moves[i].present);
    }
    if (raft_text_write(self, MOVED_PATH, text, &err) != 0) {
        KVS_LOG(self->host, KVS_LOG_WARN, "move_not_saved", "error='%s'", err.msg);
    }
}

const char *raft_moved_to(const struct raft_plugin *self, const char *listed)
{
    for (uint32_t i = 0; i < self->move_count; i++) {
        if (raft_address_is(listed, self->moves[i].listed)) {
            return self->moves[i].present;
        }
    }
    return NULL;
}

static int is_member(const struct raft_plugin *self, const char *listed)
{
    char id[RAFT_ID_SIZE], host_port[128];
    const struct raft_server *s;

    if (raft_address_split(listed, id, host_port) != 0) {
        return 0;
    }
    s = raft_member(self, raft_id_of(id));
    return s != NULL && raft_address_is(s->address, listed);
}

void raft_moved_note(struct raft_plugin *self, const char *listed, const char *reached)
{
    const char *known = raft_moved_to(self, listed);
    uint32_t kept = 0;

    if (strcmp(reached, known != NULL ? known : listed) == 0) {
        return;
    }
    if (strcmp(reached, listed) != 0 && !is_member(self, listed)) {
        return;
    }
    for (uint32_t i = 0; i < self->move_count; i++) {
        if (strcmp(self->moves[i].listed, listed) != 0 && is_member(self, self->moves[i].listed)) {
            self->moves[kept++] = self->moves[i];
        }
    }
    if (strcmp(reached, listed) != 0 && kept < KVS_CONSENSUS_MEMBER_MAX) {
        struct raft_move *m = &self->moves[kept++];

        (void)snprintf(m->listed, sizeof m->listed, "%s", listed);
        (void)snprintf(m->present, sizeof m->present, "%s", reached);
    }
    self->move_count = kept;
    KVS_LOG(self->host, KVS_LOG_INFO, "peer_moved", "peer='%s'", reached);
    moves_save(self);
}

/* ---- hints of the leader --------------------------------------------------------------------- */

/* The caller holds the lock. */
static char *hint_find(struct raft_plugin *self, const char *id)
{
    size_t len = strlen(id);

    for (uint32_t i = 0; i < KVS_CONSENSUS_MEMBER_MAX; i++) {
        if (strncmp(self->hints[i], id, len) == 0 && self->hints[i][len] == '@') {
            return self->hints[i];
        }
    }
    return NULL;
}

void raft_moved_hint_op(void *arg, const char *id, const char *address)
{
    char hint[RAFT_ADDRESS_SIZE], peer[RAFT_ID_SIZE], host_port[128], *place;
    struct raft_plugin *self = arg;

    (void)snprintf(hint, sizeof hint, "%s@%s", id, address);
    if (raft_address_split(hint, peer, host_port) != 0) {
        return;
    }
    (void)pthread_mutex_lock(&self->lock);
    place = hint_find(self, peer);
    place = place != NULL ? place : self->hints[self->hint_count++ % KVS_CONSENSUS_MEMBER_MAX];
    memcpy(place, hint, strlen(hint) + 1);
    (void)pthread_mutex_unlock(&self->lock);
}

int raft_moved_hint(struct raft_plugin *self, const char *id, char ret[RAFT_ADDRESS_SIZE])
{
    const char *hint;

    (void)pthread_mutex_lock(&self->lock);
    hint = hint_find(self, id);
    if (hint != NULL) {
        memcpy(ret, hint, RAFT_ADDRESS_SIZE);
    }
    (void)pthread_mutex_unlock(&self->lock);
    return hint != NULL;
}
