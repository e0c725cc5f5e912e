// SPDX-License-Identifier: MIT
//
// Makes the suite's calls with kvs/client.hpp; adapter.c does the rest.
#include <kvs/client.hpp>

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

json_t *run(kvs_client *c, const json_t *words)
{
    const json_t *more = json_array_get(words, json_array_size(words) - 1);
    const json_t *operand = json_array_get(words, 2);
    const std::string name = text(json_array_get(words, 0)), key = text(json_array_get(words, 1));
    const kvs::table table(c, "t");
    kvs::options o;

    if (name == "batch" && json_array_size(words) == 2 && text(json_array_get(more, 0)) == "add" &&
        json_array_size(more) == 3 && json_is_integer(json_array_get(more, 2))) {
        const json_int_t by = json_integer_value(json_array_get(more, 2));
        const kvs::result r = table.batch().add(text(json_array_get(more, 1)), by).run();

        return json_pack("[I]", std::stoll(r->results[0]->item.value.ptr));
    }
    if (name == "lock" && has_only(more, {"ttl", "wait", "do", "fence"})) {
        return lock(c, table, key, more);
    }
    if (name == "touch_until") {
        const milliseconds deadline(json_integer_value(operand));

        return json_boolean(table.touch_until(key, std::chrono::system_clock::time_point(deadline)));
    }
    if (!has_only(more, {"if_absent", "as_put", "if_version", "partition_key", "idempotency_key"})) {
        return nullptr;
    }
    o.if_absent = json_is_true(json_object_get(more, "if_absent"));
    o.as_put = json_is_true(json_object_get(more, "as_put"));
    o.if_version = text(json_object_get(more, "if_version"));
    o.partition_key = text(json_object_get(more, "partition_key"));
    o.idempotency_key = text(json_object_get(more, "idempotency_key"));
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
    return name == "list" ? keys_of(table.list(key)) : nullptr;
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
