/* SPDX-License-Identifier: MIT
 *
 * The round trips between zones. Storage servers measure them, and report them with their
 * heartbeats. The shortest report for a pair of zones counts, so one slow server is no distance.
 *
 * R14: while zones are far apart, short leases would end before they are renewed. The leader then
 * notes that in the state, which makes them longer (setting_default). A lease also depends on the
 * way from the leader to a majority, which may include a zone that only votes. The leader measures
 * that itself. */
#include "metadata.h"

static void trip_note(json_t *trips, const char *from, const char *to, json_int_t us)
{
    json_t *row = json_object_get(trips, from);
    json_int_t known = json_integer_value(json_object_get(row, to));

    if (row == NULL) {
        (void)json_object_set_new(trips, from, json_object());
        row = json_object_get(trips, from);
    }
    if (known == 0 || us < known) {
        (void)json_object_set_new(row, to, json_integer(us));
    }
}

static json_t *trips_gather(const struct metadata *self)
{
    const struct meta_state *s = &self->view->state;
    json_t *trips = json_object(), *us;
    const char *zone;

    for (uint32_t i = 0; i < s->node_count; i++) {
        json_object_foreach(traffic_trips(self, i), zone, us)
        {
            trip_note(trips, s->nodes[i].rack, zone, json_integer_value(us));
            trip_note(trips, zone, s->nodes[i].rack, json_integer_value(us));
        }
    }
    return trips;
}

uint64_t distance_us(const struct metadata *self, const char *zone)
{
    uint64_t longest_us = 0;
    const char *other;
    json_t *us;

    json_object_foreach(json_object_get(self->distances.trips, zone), other, us)
    {
        longest_us =
            timing_at_least(longest_us, timing_distance_us((uint64_t)json_integer_value(us)));
    }
    return longest_us;
}

/* Leases become short again only after a while, because a zone that is down has no round trip. */
void distance_tick(struct metadata *self, uint64_t now)
{
    const struct meta_state *s = &self->view->state;
    struct distances *d = &self->distances;
    uint64_t far_us = s->is_far ? TRIP_FAR_US / 2 : TRIP_FAR_US, near_ms;
    int is_far;

    json_decref(d->trips);
    d->trips = trips_gather(self);
    is_far = self->host->rack[0] != '\0' && metadata_voters(self) > 1 && d->quorum_us >= far_us;
    for (uint32_t i = 0; i < s->node_count; i++) {
        is_far |= distance_us(self, s->nodes[i].rack) >= far_us;
    }
    d->far_ns = is_far ? now : timing_at_least(d->far_ns, self->leader_since_ns);
    near_ms = (now - d->far_ns) / NS_PER_MS;
    if (is_far == (int)s->is_far || d->is_proposing || members_level(self) < KVS_LEVEL_REGIONS) {
        return;
    }
    if (is_far || near_ms >= timing_relapse_ms(metadata_timing(self))) {
        KVS_LOG(self->host, KVS_LOG_INFO, "zones_distance", "far=%s", is_far ? "true" : "false");
        metadata_propose_own(self, json_pack("{s:s, s:b}", "op", "zones.distance", "far", is_far),
                             &d->is_proposing);
    }
}

json_t *distance_list(const struct metadata *self)
{
    json_t *trips = self->leading ? self->distances.trips : NULL;
    json_t *list = json_object_size(trips) == 0 ? NULL : json_array(), *row, *us;
    const char *from, *to;

    json_object_foreach(trips, from, row)
    {
        json_object_foreach(row, to, us)
        {
            if (strcmp(from, to) < 0) {
                (void)json_array_append_new(list,
                                            json_pack("{s:s, s:s, s:f}", "from", from, "to", to,
                                                      "ms", (double)json_integer_value(us) / 1000));
            }
        }
    }
    return list;
}
