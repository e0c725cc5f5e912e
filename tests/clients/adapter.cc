// SPDX-License-Identifier: MIT
//
// Makes the suite's calls with kvs/client.hpp; adapter.c does the rest.
#include <kvs/client.hpp>

#include <cstdlib>
#include <set>

#include "adapter.h"

namespace
{

using std::chrono::milliseconds;

std::string text(const json_t *v)
{
    return kvs::text(kvs_slice(json_string_value(v), json_string_length(v)));
}

bool has_only(const json_t *more, const std::set<std::string> &names)
{
    size_t known = 0;

    for (const std::string &name : names) {
        known += json_object_get(more, name.c_str()) != nullptr;
    }
    return known == json_object_size(more);
}

json_t *shown(const kvs::error &e)
{
    kvs_result r{};

    r.code = e.code;
    r.fate = e.fate;
    r.problem = e.problem.c_str();
    r.detail = e.what();
    r.idempotency_key = e.idempotency_key.c_str();
    r.item.version = e.version.empty() ? nullptr : e.version.c_str();
    r.reason = e.reason.empty() ? nullptr : e.reason.c_str();
    r.index = e.index.empty() ? nullptr : e.index.c_str();
    r.has_operation = e.operation.has_value();
    r.operation = e.operation.value_or(0);
    return shown_error(&r);
}

json_t *shown(const std::optional<kvs::item> &item)
{
    kvs_item plain{};

    if (!item) {
        return json_false();
    }
    plain.value = kvs::slice(item->value);
    plain.content_type = item->content_type.c_str();
    return shown_value(&plain);
}

json_t *keys_of(kvs::items items)
{
    std::unique_ptr<json_t, void (*)(json_t *)> keys(json_array(), json_decref);

    for (const kvs::item &item : items) {
        json_array_append_new(keys.get(), json_stringn(item.key.data(), item.key.size()));
    }
    return keys.release();
}

json_t *lock(kvs_client *c, const kvs::table &table, const std::string &key, const json_t *more)
{
    kvs::options o;

    o.ttl = milliseconds(duration_ms(more, "ttl", 0));
    const milliseconds wait(duration_ms(more, "wait", INT64_MAX));
    kvs::lock held = table.lock(key, wait, {}, o);
    json_t *out = run_all(c, json_object_get(more, "do"));

    if (json_object_get(more, "fence") != nullptr) {
        json_array_append_new(out, json_string(held.fence().c_str()));
    }
    if (held.unlock()) {
        return out;
    }
    json_decref(out);
    return json_pack("{s:s}", "error", "LockLost");
}

std::optional<std::string> bound(const json_t *v)
{
    if (v == nullptr) {
        return {};
    }
    return json_is_integer(v) ? std::to_string(json_integer_value(v)) : text(v);
}

kvs::range range_of(const json_t *more)
{
    const json_t *eq = json_object_get(more, "eq");
    kvs::range r;

    for (size_t i = 0; i < json_array_size(eq); i++) {
        r.eq.push_back(text(json_array_get(eq, i)));
    }
    if (json_is_string(eq)) {
        r.eq.push_back(text(eq));
    }
    r.index = text(json_object_get(more, "index"));
    r.prefix = text(json_object_get(more, "prefix"));
    r.start = bound(json_object_get(more, "start"));
    r.end = bound(json_object_get(more, "end"));
    r.descending = json_is_true(json_object_get(more, "descending"));
    r.where = text(json_object_get(more, "where"));
    r.select = text(json_object_get(more, "select"));
    r.partition_key = text(json_object_get(more, "partition_key"));
    return r;
}

json_t *pages(const kvs::table &table, json_int_t most, const json_t *more)
{
    const json_int_t limit = json_integer_value(json_object_get(more, "limit"));
    std::vector<kvs::page> all;
    std::string cursor = text(json_object_get(more, "cursor"));

    do {
        all.push_back(table.page(range_of(more), limit == 0 ? 100 : limit, cursor));
        cursor = all.back().next;
    } while (!cursor.empty() && --most > 0);
    json_t *keys = json_array(), *values = json_array();

    for (const kvs::page &page : all) {
        json_t *some = json_array();

        for (const kvs::item &item : page.items) {
            json_array_append_new(some, json_string(item.key.c_str()));
            json_array_append_new(values, shown(item));
        }
        json_array_append_new(keys, some);
    }
    return json_pack("{s:o, s:o, s:s?}", "keys", keys, "values", values, "next",
                     cursor.empty() ? nullptr : cursor.c_str());
}

json_t *patched(const std::optional<kvs::item> &item)
{
    return item && item->value.empty() ? json_string(item->version.c_str()) : shown(item);
}

std::string where(const std::string &filter, const json_t *v)
{
    if (json_is_string(v)) {
        return kvs::where(filter, text(v));
    }
    if (json_is_integer(v)) {
        return kvs::where(filter, json_integer_value(v));
    }
    return kvs::where(filter, json_real_value(v));
}

// The calls for ranges and indexes. Returns NULL for others.
json_t *run_query(const kvs::table &table, const json_t *words)
{
    const json_t *more = json_array_get(words, json_array_size(words) - 1);
    const std::string name = text(json_array_get(words, 0)), first = text(json_array_get(words, 1));

    if (name == "pages") {
        return pages(table, json_integer_value(json_array_get(words, 1)), more);
    }
    if (name == "count") {
        return json_integer(table.count(range_of(more)));
    }
    if (name == "query" && json_object_get(more, "where") != nullptr) {
        kvs::range r = range_of(more);

        r.index = first;
        return keys_of(table.find(r));
    }
    if (name == "add_index" && json_object_get(more, "unique") != nullptr) {
        table.add_unique_index(first, text(json_array_get(words, 2)));
        return json_true();
    }
    if (name == "add_index") {
        table.add_index(first, text(json_array_get(words, 2)),
                        !json_is_false(json_object_get(more, "wait")));
        return json_true();
    }
    if (name == "drop_index") {
        table.drop_index(first);
        return json_true();
    }
    if (name == "where") {
        return json_string(where(first, json_array_get(words, 2)).c_str());
    }
    return nullptr;
}

// An operation of a transaction: ["put", "k", "v", {"table": "u"}]
struct step {
    step(kvs_client *c, const json_t *words)
        : name(text(json_array_get(words, 0))), key(text(json_array_get(words, 1))),
          operand(json_array_get(words, 2)), table(c, "t")
    {
        const json_t *more = json_array_get(words, json_array_size(words) - 1);

        if (const json_t *other = json_object_get(more, "table")) {
            table = kvs::table(c, text(other));
        }
        if (const json_t *within = json_object_get(more, "within")) {
            table = table.within(text(within));
        }
        o.content_type = name == "put" || name == "append" ? "text/plain" : "";
        o.if_absent = json_is_true(json_object_get(more, "if_absent"));
        o.if_present = json_is_true(json_object_get(more, "if_present"));
        o.where = text(json_object_get(more, "where"));
        o.select = text(json_object_get(more, "select"));
    }

    template <typename Writes> void write(Writes &to) const
    {
        if (name == "put") {
            to.put(table, key, text(operand), o);
        } else if (name == "patch") {
            to.patch(table, key, text(operand), o);
        } else if (name == "delete") {
            to.erase(table, key, o);
        } else if (name == "add") {
            to.add(table, key, json_integer_value(operand), o);
        } else {
            to.check(table, key, o);
        }
    }

    std::string name, key;
    const json_t *operand;
    kvs::table table;
    kvs::options o;
};

json_t *shown(const std::vector<std::optional<kvs::item>> &items)
{
    json_t *out = json_array();

    for (const std::optional<kvs::item> &item : items) {
        json_array_append_new(out, shown(item));
    }
    return out;
}

json_t *commit(kvs_client *c, const json_t *words)
{
    const json_t *more = json_array_get(words, json_array_size(words) - 1);
    kvs::operations all(c);
    kvs::options o;

    for (size_t i = 1; json_is_array(json_array_get(words, i)); i++) {
        const step s(c, json_array_get(words, i));

        s.name == "get" ? (void)all.get(s.table, s.key, s.o) : s.write(all);
    }
    o.idempotency_key = text(json_object_get(more, "idempotency_key"));
    const kvs::result r = all.commit(o);
    json_t *out = json_array();

    for (size_t i = 0; i < r->result_count; i++) {
        json_array_append_new(out, shown_result(r->results[i], json_array_get(words, i + 1)));
    }
    return out;
}

json_t *read(kvs_client *c, const json_t *words)
{
    std::vector<kvs::step> gets;

    for (size_t i = 1; i < json_array_size(words); i++) {
        const step s(c, json_array_get(words, i));

        gets.push_back({s.table, s.key});
    }
    return shown(kvs::read_items(c, gets));
}

json_t *ask(kvs::transaction &tx, const step &s)
{
    kvs::range range;
    std::string keys;

    if (s.name != "last") {
        range.prefix = s.key;
        return s.name == "count" ? json_integer(static_cast<json_int_t>(tx.count(s.table, range)))
                                 : shown_sum(kvs::slice(tx.stats(s.table, range, text(s.operand))));
    }
    range.index = s.key;
    range.eq = {text(s.operand)};
    range.descending = true;
    for (const kvs::item &item : tx.find(s.table, range, 2)) {
        keys += (keys.empty() ? "" : " ") + item.key;
    }
    return json_string(keys.c_str());
}

json_t *transaction(kvs_client *c, const json_t *words)
{
    struct raised {
    };
    int runs = 0;
    const std::unique_ptr<json_t, void (*)(json_t *)> got(json_array(), json_decref);
    const auto function = [&](kvs::transaction &tx) {
        json_array_clear(got.get());
        runs++;
        for (size_t i = 1; i < json_array_size(words); i++) {
            const step s(c, json_array_get(words, i));

            if (s.name == "raise") {
                throw raised();
            } else if (s.name == "meanwhile") {
                runs == 1 ? meanwhile(json_array_get(words, i)) : void();
            } else if (s.name == "bypass") {
                json_t *results = together(c, json_array_get(words, i));

                json_array_extend(got.get(), results);
                json_decref(results);
            } else if (s.name == "count" || s.name == "sum" || s.name == "last") {
                json_array_append_new(got.get(), ask(tx, s));
            } else if (s.name == "get") {
                json_array_append_new(got.get(), shown(tx.get(s.table, s.key)));
            } else if (s.name == "append") {
                const std::optional<kvs::item> old = tx.get_many({{s.table, s.key}})[0];

                tx.put(s.table, s.key, (old ? old->value : "") + text(s.operand), s.o);
            } else {
                s.write(tx);
            }
        }
        return runs;
    };

    try {
        return json_pack("{s:i, s:O}", "runs", kvs::run_transaction(c, function), "got", got.get());
    } catch (const raised &) {
        return json_pack("{s:i, s:b}", "runs", runs, "raised", 1);
    }
}

json_t *run(kvs_client *c, const json_t *words)
{
    const json_t *more = json_array_get(words, json_array_size(words) - 1);
    const json_t *operand = json_array_get(words, 2);
    const std::string name = text(json_array_get(words, 0)), key = text(json_array_get(words, 1));
    const std::string within = text(json_object_get(more, "within"));
    const kvs::table whole(c, "t"), table = within.empty() ? whole : whole.within(within);
    kvs::options o;

    if (json_t *out = run_query(table, words)) {
        return out;
    }
    if (name == "commit" || name == "read") {
        return name == "read" ? read(c, words) : commit(c, words);
    }
    if (name == "transaction") {
        return transaction(c, words);
    }
    if (name == "batch" && json_array_size(words) == 2 && text(json_array_get(more, 0)) == "add" &&
        json_array_size(more) == 3 && json_is_integer(json_array_get(more, 2))) {
        const json_int_t by = json_integer_value(json_array_get(more, 2));
        const kvs::result r = table.batch().add(text(json_array_get(more, 1)), by).run();

        return json_pack("[I]", std::stoll(r->results[0]->item.value.ptr));
    }
    if (name == "lock" && has_only(more, {"ttl", "wait", "do", "fence", "within"})) {
        return lock(c, table, key, more);
    }
    if (name == "touch_until") {
        const milliseconds deadline(json_integer_value(operand));

        return json_boolean(
            table.touch_until(key, std::chrono::system_clock::time_point(deadline)));
    }
    if (!has_only(more, {"if_absent", "as_put", "if_version", "partition_key", "idempotency_key",
                         "within", "where", "select"})) {
        return nullptr;
    }
    o.if_absent = json_is_true(json_object_get(more, "if_absent"));
    o.as_put = json_is_true(json_object_get(more, "as_put"));
    o.if_version = text(json_object_get(more, "if_version"));
    o.partition_key = text(json_object_get(more, "partition_key"));
    o.idempotency_key = text(json_object_get(more, "idempotency_key"));
    o.where = text(json_object_get(more, "where"));
    o.select = text(json_object_get(more, "select"));
    if (name == "patch") {
        return patched(table.patch(key, text(operand), o));
    }
    if (name == "increment") {
        const json_int_t by = json_integer_value(json_array_get(words, 3));

        const std::string more = kvs::increment(text(operand), by);

        for (const kvs_op_kind kind : {KVS_OP_PUT, KVS_OP_MERGE, KVS_OP_PATCH}) {
            try {
                (void)kvs::operation(kind, key, "[" + more + "]");
                std::abort(); // it would have been stored as data
            } catch (const kvs::error &) {
            }
        }
        return patched(table.patch(key, more, o));
    }
    if (name == "get") {
        return shown(table.get(key, o));
    }
    if (name == "put") {
        o.content_type = "text/plain";
        return json_string(table.put(key, text(operand), o).c_str());
    }
    if (name == "update") {
        const auto append = [&](const std::optional<kvs::item> &old) {
            return (old ? old->value : "") + text(operand);
        };

        return json_string(table.update(key, append, o)->c_str());
    }
    if (name == "delete") {
        return json_boolean(table.erase(key, o));
    }
    if (name == "add") {
        return json_integer(
            table.add(key, json_is_integer(operand) ? json_integer_value(operand) : 1, o));
    }
    if (name == "list" && o.where.empty() && o.partition_key.empty()) {
        return keys_of(table.list(key));
    }
    return nullptr;
}

} // namespace

json_t *run_in_cxx(kvs_client *c, const json_t *words)
{
    try {
        return run(c, words);
    } catch (const kvs::error &e) {
        return shown(e);
    }
}
