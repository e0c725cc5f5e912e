// SPDX-License-Identifier: MIT
//
// Header-only C++17 interface of libkvs-client. Memory is freed automatically, and errors are
// thrown as exceptions.
//
//   kvs::client client("http://127.0.0.1:9200");
//   kvs::table shop = client.table("orders");
//
//   shop.put("42", R"({"customer": "ann", "total": 10})", {"application/json"});
//   if (std::optional<kvs::item> order = shop.get("42")) {
//       std::cout << order->value << ' ' << order->version << '\n';
//   }
//   for (const kvs::item &order : shop.query("customer", "ann")) {
//       std::cout << order.key << '\n';
//   }
//
//   kvs::lock lock = client.table("jobs").lock("nightly"); // waits until it is free
//
// table::run returns results instead of throwing, and client::get returns the handle for the
// functions of kvs/client.h. Both styles can be mixed. Only one thread at a time may use a client.
#ifndef KVS_CLIENT_HPP
#define KVS_CLIENT_HPP

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <exception>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "kvs/client.h"

namespace kvs
{

using bytes = struct ::kvs_slice; // kvs_slice alone would name the function of the C header

inline bytes slice(std::string_view s)
{
    return ::kvs_slice(s.data() == nullptr ? "" : s.data(), s.size());
}

inline std::string text(bytes s)
{
    return s.ptr == nullptr ? std::string() : std::string(s.ptr, s.len);
}

inline std::string text(const char *s)
{
    return s == nullptr ? "" : s;
}

// A result of the C library, which is freed with this object.
class result
{
  public:
    explicit result(kvs_result *take = nullptr) : r_(take, kvs_result_free)
    {
    }
    const kvs_result *operator->() const
    {
        return r_.get();
    }
    const kvs_result &operator*() const
    {
        return *r_;
    }
    explicit operator bool() const
    {
        return r_ != nullptr && r_->code == 0;
    }

  private:
    std::unique_ptr<kvs_result, void (*)(kvs_result *)> r_;
};

// Thrown by calls that fail; see kvs_result for the members.
class error : public std::runtime_error
{
  public:
    explicit error(const kvs_result &r)
        : std::runtime_error(r.detail), code(r.code), fate(static_cast<kvs_fate>(r.fate)),
          problem(text(r.problem)), version(text(r.item.version)), request_id(text(r.request_id)),
          idempotency_key(text(r.idempotency_key)), reason(text(r.reason)), index(text(r.index))
    {
        if (r.has_operation != 0) {
            operation = r.operation;
        }
    }
    error(int rc, const std::string &detail) : std::runtime_error(detail), code(rc)
    {
    }

    int code; // enum kvs_code
    kvs_fate fate = KVS_FATE_NONE;
    std::string problem, version, request_id, idempotency_key;
    std::string reason; // why a condition failed: "missing", "exists", "version" or "where"
    std::string index;  // with the problem "duplicate": the unique index
    std::optional<std::size_t> operation; // of a transaction: the one that failed, counted from 0
};

struct item {
    std::string key, partition_key, value, content_type, version;
    std::optional<std::chrono::system_clock::time_point> expires_at;
    kvs_change change = {};         // for table::watch and table::live: what happened to the item
    std::string id = {}, sort = {}; // for table::live; see kvs_item
    std::string transaction = {};   // for table::watch; see kvs_item
    std::uint32_t transaction_changes = 0;
    bool previous_lost = false; // for table::watch; see kvs_item
};

inline const char *name_of(kvs_change change)
{
    static const char *const NAMES[] = {"",       "put",   "touch",  "delete", "expire", "copy",
                                        "copied", "enter", "change", "leave",  "ready"};

    return change <= KVS_CHANGE_READY ? NAMES[change] : "unknown";
}

// As a ttl: the item never expires, even if its table has a ttl.
inline constexpr std::chrono::milliseconds no_expiry{-1};

// Options of a call. Empty or 0 means the default. With C++20: {.ttl = 30min, .if_absent = true}
struct options {
    std::string content_type = {};      // application/octet-stream
    std::chrono::milliseconds ttl = {}; // 0: the table's, also in touch; or no_expiry
    bool if_absent = false;             // put only if the item does not exist
    std::string if_version = {};        // write only if the item still has this version
    std::string partition_key = {};
    std::string idempotency_key = {}; // to repeat a write whose outcome is unknown
    std::chrono::milliseconds timeout = {};
    bool as_put = false; // update keeps nothing of the item
    // For writes of items, instead of ttl; it may be in the past. Prefer it to a ttl of
    // `deadline - now`, which can happen to be 0 or no_expiry.
    std::optional<std::chrono::system_clock::time_point> expires_at = {};
    std::string where = {};  // write only if the JSON value matches this filter; see kvs::where
    std::string select = {}; // get and patch return only these members: "$.title,$.author.name"
    bool if_present = false; // a check holds only if the item exists
    bool upsert = false;     // a patch creates a missing item; see KVS_OP_UPSERT
};

// A string, number, bool or nullptr as a JSON literal.
template <typename T> std::string literal(const T &value)
{
    std::string out(64, '\0');

    if constexpr (std::is_same_v<T, bool>) {
        return value ? "true" : "false";
    } else if constexpr (std::is_null_pointer_v<T>) {
        return "null";
    } else if constexpr (std::is_integral_v<T>) {
        static_assert(!std::is_same_v<T, char>, "pass a string or a number");
        return std::to_string(value);
    } else if constexpr (std::is_floating_point_v<T>) {
        (void)kvs_where(out.data(), out.size(), "%g", static_cast<double>(value));
    } else {
        const bytes s = slice(std::string_view(value));

        out.resize(6 * s.len + 3);
        (void)kvs_where(out.data(), out.size(), "%.*s", static_cast<int>(s.len), s.ptr);
    }
    out.resize(out.find('\0'));
    if (out.empty()) {
        throw error(KVS_EINVAL, "JSON cannot represent this value");
    }
    return out;
}

// Returns a filter in which each {} is replaced by a value, as a JSON literal. No value can change
// the meaning of the filter, so it may come from a user: where("@.status == {}", status)
template <typename... T> std::string where(std::string_view filter, const T &...values)
{
    const std::vector<std::string> literals{literal(values)...};
    std::string out;
    std::size_t count = 0;
    char quote = 0; // that of the string which is open

    for (std::size_t at = 0; at < filter.size(); at++) {
        const char c = filter[at];

        if (quote == 0 && filter.substr(at, 2) == "{}") {
            out += count < literals.size() ? literals[count] : "";
            count++;
            at++;
            continue;
        }
        out += c;
        if (quote != 0 && c == '\\' && at + 1 < filter.size()) {
            out += filter[++at];
        } else if (c == quote) {
            quote = 0;
        } else if (quote == 0 && (c == '"' || c == '\'')) {
            quote = c;
        }
    }
    if (count != literals.size() || out.empty()) {
        throw error(KVS_EINVAL, "a filter must not be empty, and needs one {} for each value, "
                                "without quotes around it");
    }
    return out;
}

// How the text of increment() begins. No encoder of JSON writes that tab, so it tells the operator
// from data that merely looks like it.
inline constexpr std::string_view increment_mark = "[{\"op\":\"increment\",\t\"path\":";

inline void refuse_operators(std::string_view data)
{
    if (data.find(increment_mark) != data.npos) {
        throw error(KVS_EINVAL, "kvs::increment would be stored as data here: pass it to patch() "
                                "as the whole patch");
    }
}

// A JSON Patch that adds to the number at `path`, a JSON Pointer. A missing member counts as 0.
template <typename Number = int> std::string increment(std::string_view path, Number by = 1)
{
    return std::string(increment_mark) + literal(path) + R"(,"value":)" + literal(by) + "}]";
}

// Selects and orders items for table::find, page and count. Empty members select everything. With
// C++20: {.index = "inbox", .eq = {"u3", "open"}, .descending = true}
struct range {
    std::string index = {}; // empty: the items are ordered and bounded by their keys
    // Values for the first members of the index. The bounds apply to the member after those.
    std::vector<std::string> eq = {};
    std::string prefix = {};
    std::optional<std::string> start = {}, end = {}; // start <= key or value < end
    bool descending = false;
    std::string where = {}, select = {}; // as in options
    std::string partition_key = {};      // only the items with this one
    // Values for the member after those of eq. An item may have any of them.
    std::optional<std::vector<std::string>> any_of = {};
};

// One page of a range.
struct page {
    std::vector<item> items;
    std::string next;          // the cursor of the next page; empty if this is the last one
    std::string previous = {}; // for table::page_before; empty if this is known to be the first
};

// The partition key of a call that has asked for one, on a table that may be within another.
inline std::string partition_key_within(const std::string &within, const std::string &asked)
{
    if (!within.empty() && !asked.empty() && within != asked) {
        throw error(KVS_EINVAL, "this table is within another partition key");
    }
    return within.empty() ? asked : within;
}

// A JSON object is a merge patch, and an array a JSON Patch.
inline kvs_op_kind kind_of_patch(std::string_view patch)
{
    const std::size_t at = patch.find_first_not_of(" \t\r\n");

    return at != patch.npos && patch[at] == '[' ? KVS_OP_PATCH : KVS_OP_MERGE;
}

// An operation together with the data that it points to.
class operation
{
  public:
    operation(kvs_op_kind kind, std::string_view key, std::string_view value = {}, options o = {},
              std::int64_t by = 0)
        : key_(key), value_(value), o_(std::move(o))
    {
        const std::size_t bracket = kind == KVS_OP_PATCH ? value.find('[') : value.npos;

        refuse_operators(bracket == value.npos ? value : value.substr(bracket + 1));
        op_.kind = static_cast<std::uint32_t>(kind);
        op_.by = by;
    }

    // Gives it the partition key of table::within, unless that is empty.
    operation &within(const std::string &partition_key)
    {
        o_.partition_key = partition_key_within(partition_key, o_.partition_key);
        return *this;
    }

    // The result points into this object, and is valid until the object is moved.
    const kvs_op &get()
    {
        const auto given = [](const std::string &s) { return s.empty() ? nullptr : s.c_str(); };

        op_.key = slice(key_);
        op_.value = slice(value_);
        op_.partition_key = o_.partition_key.empty() ? bytes{} : slice(o_.partition_key);
        op_.content_type = given(o_.content_type);
        op_.if_version = given(o_.if_version);
        op_.idempotency_key = given(o_.idempotency_key);
        op_.ttl_ms = static_cast<std::uint64_t>(o_.ttl.count());
        if (o_.expires_at) {
            const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(
                o_.expires_at->time_since_epoch());

            op_.expires_at_ms = ms.count() < 1 ? 1 : static_cast<std::uint64_t>(ms.count());
        }
        op_.timeout_ms = static_cast<std::uint64_t>(o_.timeout.count());
        op_.flags = (o_.if_absent ? KVS_OP_IF_ABSENT : 0) | (o_.as_put ? KVS_OP_AS_PUT : 0);
        op_.flags |= o_.if_present ? KVS_OP_IF_PRESENT : 0;
        op_.flags |= o_.upsert ? KVS_OP_UPSERT : 0;
        op_.flags |= op_.kind == KVS_OP_ADD ? KVS_OP_BY_ZERO : 0;
        clauses_.where = given(o_.where);
        clauses_.select = given(o_.select);
        op_.clauses = o_.where.empty() && o_.select.empty() ? nullptr : &clauses_;
        return op_;
    }

  private:
    std::string key_, value_;
    options o_;
    kvs_op op_{};
    kvs_clauses clauses_{};
};

inline item item_of(const kvs_item &i)
{
    using clock = std::chrono::system_clock;
    using std::chrono::milliseconds;
    // The last time that the clock can represent, usually in the year 2262.
    const std::uint64_t last =
        std::chrono::duration_cast<milliseconds>(clock::duration::max()).count();
    item out{text(i.key),          text(i.partition_key), text(i.value),
             text(i.content_type), text(i.version),       {}};

    out.change = static_cast<kvs_change>(i.change);
    if (i.change >= KVS_CHANGE_PUT && i.change <= KVS_CHANGE_COPIED) {
        out.transaction = text(i.transaction);
        out.transaction_changes = i.transaction_changes;
        out.previous_lost = i.previous_lost != 0;
    } else {
        out.id = text(i.id);
        out.sort = text(i.sort);
    }
    if (i.expires_at_ms != 0) {
        out.expires_at = clock::time_point(milliseconds(std::min(i.expires_at_ms, last)));
    }
    return out;
}

// The items of a list or query: for (const kvs::item &i : table.list("a")) ..
class items
{
  public:
    explicit items(kvs_iter *take) : it_(take, kvs_iter_end)
    {
    }
    items(kvs_client *c, const std::string &table, kvs_query query) : items(nullptr)
    {
        kvs_iter *it;

        query.without_json = 1;
        if (int rc = kvs_iter_begin(c, table.c_str(), &query, &it); rc != 0) {
            throw error(rc, "out of memory");
        }
        it_.reset(it);
    }

    class iterator
    {
      public:
        explicit iterator(kvs_iter *it) : it_(it)
        {
            ++*this;
        }
        const item &operator*() const
        {
            return now_;
        }
        const item *operator->() const
        {
            return &now_;
        }
        bool operator!=(std::nullptr_t) const
        {
            return it_ != nullptr;
        }
        iterator &operator++()
        {
            const kvs_item *next;

            if (kvs_iter_next(it_, &next) != 0) {
                throw error(*kvs_iter_result(it_));
            }
            it_ = next == nullptr ? nullptr : it_;
            now_ = next == nullptr ? item() : item_of(*next);
            return *this;
        }

      private:
        kvs_iter *it_;
        item now_;
    };

    // May be called only once, except for the items of watch and live: there, another call continues
    // after the last change.
    iterator begin()
    {
        return iterator(it_.get());
    }
    std::nullptr_t end() const
    {
        return nullptr;
    }
    // For table::watch: the cursor from which it continues after a restart. Store it when a change
    // has been handled.
    std::string cursor() const
    {
        return text(kvs_iter_cursor(it_.get()));
    }

  private:
    std::unique_ptr<kvs_iter, void (*)(kvs_iter *)> it_;
};

// Any number of operations in one call; see kvs_batch_run.
class batch
{
  public:
    batch(kvs_client *c, std::string table, std::string within = {})
        : c_(c), table_(std::move(table)), within_(std::move(within))
    {
    }

    batch &get(std::string_view key, options o = {})
    {
        return append({KVS_OP_GET, key, {}, std::move(o)});
    }
    batch &put(std::string_view key, std::string_view value, options o = {})
    {
        return append({KVS_OP_PUT, key, value, std::move(o)});
    }
    batch &patch(std::string_view key, std::string_view patch, options o = {})
    {
        return append({kind_of_patch(patch), key, patch, std::move(o)});
    }
    batch &erase(std::string_view key, options o = {})
    {
        return append({KVS_OP_DELETE, key, {}, std::move(o)});
    }
    batch &add(std::string_view key, std::int64_t by = 1, options o = {})
    {
        return append({KVS_OP_ADD, key, {}, std::move(o), by});
    }
    // Changes nothing, but fails a batch with KVS_BATCH_ALL_OR_NONE unless the condition holds.
    batch &check(std::string_view key, options o)
    {
        return append({KVS_OP_CHECK, key, {}, std::move(o)});
    }

    // Does not throw. result->results has a result for each operation, in the same order.
    result run(std::uint32_t flags = 0)
    {
        std::vector<kvs_op> ops;
        kvs_result *r;

        for (operation &o : operations_) {
            ops.push_back(o.get());
        }
        (void)kvs_batch_run(c_, table_.c_str(), ops.data(), ops.size(), flags, &r);
        return result(r);
    }

  private:
    batch &append(operation o)
    {
        operations_.push_back(std::move(o.within(within_)));
        return *this;
    }

    kvs_client *c_;
    std::string table_, within_;
    std::deque<operation> operations_;
};

// A lock that this program holds. Destroying the object releases the lock; this must happen before
// the client is destroyed. See kvs_lock for what a program must do to keep the lock.
class lock
{
  public:
    explicit lock(kvs_lease *take) : l_(take, release)
    {
    }

    // How long the lock is still guaranteed to be held; 0: it is lost. Check this before each step
    // that needs the lock.
    std::chrono::milliseconds left() const
    {
        return std::chrono::milliseconds(l_ == nullptr ? 0 : kvs_lease_left_ms(l_.get()));
    }
    // A token that is greater than that of every earlier holder; see kvs_lease_fence.
    std::string fence() const
    {
        return l_ == nullptr ? "" : text(kvs_lease_fence(l_.get()));
    }
    // Releases the lock now. Returns false if it was already lost.
    bool unlock()
    {
        return l_ != nullptr && kvs_unlock(l_.release()) == 0;
    }

  private:
    static void release(kvs_lease *l)
    {
        (void)kvs_unlock(l);
    }

    std::unique_ptr<kvs_lease, void (*)(kvs_lease *)> l_;
};

// A table. It must not be used after its client was destroyed.
class table
{
  public:
    table(kvs_client *c, std::string name,
          std::chrono::milliseconds timeout = std::chrono::seconds(10))
        : c_(c), name_(std::move(name)), timeout_(timeout)
    {
    }

    // Returns a table whose calls all have this partition key. Its lists and queries return only
    // the items with that key.
    table within(const std::string &partition_key) const
    {
        table view = *this;

        if (partition_key.empty()) {
            throw error(KVS_EINVAL, "the partition key is empty");
        }
        view.within_ = partition_key_within(within_, partition_key);
        return view;
    }

    // Does not throw, unless the operation contradicts within().
    result run(operation o) const
    {
        kvs_result *r;

        (void)kvs_item_run(c_, name_.c_str(), &o.within(within_).get(), &r);
        return result(r);
    }

    std::optional<item> get(std::string_view key, options o = {}) const
    {
        const std::string apart = partition_key_within(within_, o.partition_key);
        const result r = found(run({KVS_OP_GET, key, {}, std::move(o)}));

        return item_at(r ? &r->item : nullptr, key, apart);
    }
    // Returns the version.
    std::string put(std::string_view key, std::string_view value, options o = {}) const
    {
        return text(checked(run({KVS_OP_PUT, key, value, std::move(o)}))->item.version);
    }
    // Changes a part of a JSON value, completely or not at all. A JSON object is merged into the
    // value (RFC 7396), and an array is a JSON Patch (RFC 6902); see also kvs::increment. Returns
    // the item with its new version, or nothing if it does not exist. Only with `select` does the
    // result have a value. If the patch does not fit the value, the problem is "patch_failed".
    std::optional<item> patch(std::string_view key, std::string_view patch, options o = {}) const
    {
        const std::string apart = partition_key_within(within_, o.partition_key);
        const result r = found(run({kind_of_patch(patch), key, patch, std::move(o)}));

        return item_at(r ? &r->item : nullptr, key, apart);
    }
    // Changes an item that others may change at the same time, and returns the new value. `change`
    // gets what get() returns, and returns the new value, or nothing to leave the item as it is. It
    // is called again if the item has changed in the meantime. If the item keeps changing until the
    // timeout of a call has passed, throws an error with the code KVS_EPRECONDITION. The item
    // keeps its content type, index entries and deadline; see kvs_item_update.
    template <typename Change>
    std::optional<std::string> update(std::string_view key, Change change, options o = {}) const
    {
        std::optional<std::string> value;
        std::exception_ptr thrown; // must not pass through the C library
        const std::string apart = partition_key_within(within_, o.partition_key);
        auto step = [&](const kvs_item *now, bytes *ret_value) noexcept {
            try {
                const std::optional<item> old = item_at(now, key, apart);

                value = change(old);
                refuse_operators(value ? std::string_view(*value) : std::string_view());
            } catch (...) {
                thrown = std::current_exception();
                value.reset();
            }
            *ret_value = value ? slice(*value) : bytes{};
            return value ? 1 : 0;
        };
        const kvs_update_fn call = [](void *arg, const kvs_item *now, bytes *ret_value) {
            return (*static_cast<decltype(step) *>(arg))(now, ret_value);
        };
        kvs_result *r;

        o.timeout = o.timeout.count() == 0 ? timeout_ : o.timeout;
        operation put(KVS_OP_PUT, key, {}, std::move(o));
        (void)kvs_item_update(c_, name_.c_str(), &put.within(within_).get(), call, &step, &r);
        (void)checked(result(r));
        if (thrown) {
            std::rethrow_exception(thrown);
        }
        return value;
    }
    // Returns whether the item existed.
    bool erase(std::string_view key, options o = {}) const
    {
        return static_cast<bool>(found(run({KVS_OP_DELETE, key, {}, std::move(o)})));
    }
    bool touch(std::string_view key, std::chrono::milliseconds ttl, options o = {}) const
    {
        o.ttl = ttl;
        return static_cast<bool>(found(run({KVS_OP_TOUCH, key, {}, std::move(o)})));
    }
    bool touch_until(std::string_view key, std::chrono::system_clock::time_point deadline,
                     options o = {}) const
    {
        o.expires_at = deadline;
        return touch(key, {}, std::move(o));
    }
    // Returns the sum.
    std::int64_t add(std::string_view key, std::int64_t by = 1, options o = {}) const
    {
        // Adding 0 only reads.
        return by == 0 && o.where.empty()
                   ? current(key, o)
                   : std::stoll(
                         text(checked(run({KVS_OP_ADD, key, {}, std::move(o), by}))->item.value));
    }

    items list(std::string_view prefix = {}) const
    {
        kvs_query q{};

        q.prefix = prefix.empty() ? bytes{} : slice(prefix);
        return query(q);
    }
    items query(const std::string &index, std::string_view eq) const
    {
        kvs_query q{};

        q.index = index.c_str();
        q.eq = slice(eq);
        return query(q);
    }
    items query(const kvs_query &q) const
    {
        const std::string apart = partition_key_within(within_, text(q.partition_key));
        kvs_query placed = q;

        if (!within_.empty()) {
            placed.partition_key = slice(apart);
        }
        return items(c_, name_, placed);
    }
    items find(const range &r) const
    {
        return with_query(r, [&](const kvs_query &q) { return items(c_, name_, q); });
    }
    // Only the last page has fewer than `limit` items. cursor is `next` of the previous page, which
    // must have had the same range, apart from `select`.
    kvs::page page(const range &r, std::uint32_t limit = 100, const std::string &cursor = {}) const
    {
        return page_by(kvs_page_run, r, limit, cursor);
    }
    // Returns the page before the one that had this `previous`.
    kvs::page page_before(const range &r, std::uint32_t limit, const std::string &previous) const
    {
        return page_by(kvs_page_before, r, limit, previous);
    }
    // The servers visit each item, so the time grows with the range. This is not a snapshot.
    std::uint64_t count(const range &r = {}) const
    {
        std::uint64_t sum = 0;

        (void)checked(with_query(r, [&](const kvs_query &q) {
            kvs_result *raw;

            (void)kvs_count_run(c_, name_.c_str(), &q, &sum, &raw);
            return result(raw);
        }));
        return sum;
    }

    // See kvs_table_add_index and kvs_table_drop_index.
    void add_index(const std::string &index, const std::string &definition, bool wait = true) const
    {
        kvs_result *r;

        (void)kvs_table_add_index(c_, name_.c_str(), index.c_str(), definition.c_str(),
                                  wait ? 0 : KVS_ADD_INDEX_NO_WAIT, &r);
        (void)checked(result(r));
    }
    // No two items of the table, or none with the same partition key, may have the same value.
    void add_unique_index(const std::string &index, const std::string &definition,
                          bool per_partition_key = false) const
    {
        kvs_result *r;

        (void)kvs_table_add_index(
            c_, name_.c_str(), index.c_str(), definition.c_str(),
            per_partition_key ? KVS_ADD_INDEX_UNIQUE_IN_PARTITION_KEY : KVS_ADD_INDEX_UNIQUE, &r);
        (void)checked(result(r));
    }
    void drop_index(const std::string &index) const
    {
        kvs_result *r;

        (void)kvs_table_drop_index(c_, name_.c_str(), index.c_str(), &r);
        (void)checked(result(r));
    }

    // Returns the changes of the table: those after the cursor, or from now on if there is none.
    // The cursor "start" first returns all existing items. Without a timeout, a loop over the
    // changes never ends. With a timeout, it ends when there was no change for that long, and
    // another loop can continue.
    items watch(const std::string &cursor = {}, std::chrono::milliseconds timeout = {},
                std::string_view prefix = {}) const
    {
        kvs_query q{};
        kvs_iter *it;

        q.partition_key = within_.empty() ? bytes{} : slice(within_);
        q.prefix = prefix.empty() ? bytes{} : slice(prefix);
        q.timeout_ms = static_cast<std::uint64_t>(timeout.count());
        q.without_json = 1;
        if (int rc =
                kvs_watch(c_, name_.c_str(), &q, cursor.empty() ? nullptr : cursor.c_str(), &it);
            rc != 0) {
            throw error(rc, "out of memory");
        }
        return items(it);
    }

    // Returns the items of a range, and then every difference; see kvs_live. The timeout is as for
    // watch.
    items live(const range &r = {}, std::chrono::milliseconds timeout = {}) const
    {
        return live_first(r, 0, timeout);
    }
    // The same for the first `limit` items of the range, at most 100.
    items live_first(const range &r, std::uint32_t limit,
                     std::chrono::milliseconds timeout = {}) const
    {
        return with_query(r, [&](kvs_query q) {
            kvs_iter *it;

            q.page_items = limit;
            q.timeout_ms = static_cast<std::uint64_t>(timeout.count());
            if (int rc = kvs_live(c_, name_.c_str(), &q, &it); rc != 0) {
                throw error(
                    rc, rc == KVS_EINVAL
                            ? "a live query without a limit has no order: sort its items by `sort`"
                            : "out of memory");
            }
            return items(it);
        });
    }

    // Takes a lock, an item that exists as long as the lock is held. While another client holds it,
    // waits for the given time, then throws an error with the code KVS_EPRECONDITION. `value` is
    // the value of the item, for others who read it.
    kvs::lock lock(std::string_view key,
                   std::chrono::milliseconds wait = std::chrono::milliseconds::max(),
                   std::string_view value = {}, options o = {}) const
    {
        operation what(KVS_OP_PUT, key, value, std::move(o));
        kvs_op op = what.within(within_).get();
        kvs_lease *l;
        kvs_result *r;

        op.wait_ms = static_cast<std::uint64_t>(wait.count());
        (void)kvs_lock(c_, name_.c_str(), &op, &l, &r);
        (void)checked(result(r));
        return kvs::lock(l);
    }

    kvs::batch batch() const
    {
        return {c_, name_, within_};
    }

  private:
    friend class step;
    friend class transaction;

    kvs::page page_by(decltype(kvs_page_run) *read, const range &r, std::uint32_t limit,
                      const std::string &cursor) const
    {
        const result got = checked(with_query(r, [&](kvs_query q) {
            kvs_result *raw;

            q.page_items = limit;
            q.without_json = 1;
            (void)read(c_, name_.c_str(), &q, cursor.c_str(), &raw);
            return result(raw);
        }));
        kvs::page out{{}, text(got->next), text(got->previous)};

        for (std::size_t i = 0; i < got->item_count; i++) {
            out.items.push_back(item_of(got->items[i]));
        }
        return out;
    }
    // The result points into `values`, and ends with nullptr.
    static std::vector<const char *> list_of(const std::vector<std::string> &values)
    {
        std::vector<const char *> list;

        for (const std::string &value : values) {
            if (value.find('\0') != value.npos) {
                throw error(KVS_EINVAL, "a value of eq or any_of contains a NUL");
            }
            list.push_back(value.c_str());
        }
        list.push_back(nullptr);
        return list;
    }
    // Calls `use` with the query for a range.
    template <typename Use>
    auto with_query(const range &r, Use use) const -> decltype(use(kvs_query{}))
    {
        const auto given = [](const std::string &s) { return s.empty() ? nullptr : s.c_str(); };
        const std::string apart = partition_key_within(within_, r.partition_key);
        const std::vector<const char *> eq = list_of(r.eq);
        const std::vector<const char *> any_of = r.any_of ? list_of(*r.any_of) : decltype(eq){};
        kvs_clauses clauses{};
        kvs_query q{};

        clauses.any_of = r.any_of ? any_of.data() : nullptr;
        clauses.where = given(r.where);
        clauses.select = given(r.select);
        q.clauses = &clauses;
        q.index = given(r.index);
        q.eq_list = r.eq.empty() ? nullptr : eq.data();
        q.prefix = r.prefix.empty() ? bytes{} : slice(r.prefix);
        (r.index.empty() ? q.start : q.from) = r.start ? slice(*r.start) : bytes{};
        (r.index.empty() ? q.end : q.to) = r.end ? slice(*r.end) : bytes{};
        q.descending = r.descending;
        q.partition_key = apart.empty() ? bytes{} : slice(apart);
        return use(q);
    }
    static result checked(result r)
    {
        if (!r) {
            throw error(*r);
        }
        return r;
    }
    // A missing item is not an error.
    static result found(result r)
    {
        const bool is_missing = r->code == KVS_ENOTFOUND && text(r->problem) == "not_found";

        return is_missing ? std::move(r) : checked(std::move(r));
    }
    // The response for a single item does not repeat its keys.
    static std::optional<item> item_at(const kvs_item *i, std::string_view key,
                                       const std::string &partition_key)
    {
        std::optional<item> out;

        if (i != nullptr) {
            out = item_of(*i);
            out->key = key;
            out->partition_key = partition_key.empty() ? out->key : partition_key;
        }
        return out;
    }
    std::int64_t current(std::string_view key, const options &o) const
    {
        const std::optional<item> i = get(key, o);

        return i ? std::stoll(i->value) : 0;
    }

    kvs_client *c_;
    std::string name_;
    std::chrono::milliseconds timeout_; // for update
    std::string within_;                // the partition key of all calls, or empty
};

// An operation of a transaction, together with the data that it points to.
class step
{
  public:
    step(const table &t, operation o) : table_(t.name_), operation_(std::move(o.within(t.within_)))
    {
    }
    // A get. For an item with a partition key, pass table.within(partition_key).
    step(const table &t, std::string_view key) : step(t, operation(KVS_OP_GET, key))
    {
    }

    // The result points into this object, and is valid until the object is moved.
    kvs_step get()
    {
        return {table_.c_str(), operation_.get()};
    }
    static std::vector<kvs_step> get_all(std::vector<step> &steps)
    {
        std::vector<kvs_step> all;

        for (step &s : steps) {
            all.push_back(s.get());
        }
        return all;
    }

  private:
    std::string table_;
    operation operation_;
};

// The methods are those of kvs::table, with the table as their first argument. A missing item fails
// a patch or touch, and with it the transaction.
template <typename Self> class writes
{
  public:
    Self &put(const table &t, std::string_view key, std::string_view value, options o = {})
    {
        return append(t, {KVS_OP_PUT, key, value, std::move(o)});
    }
    Self &patch(const table &t, std::string_view key, std::string_view patch, options o = {})
    {
        return append(t, {kind_of_patch(patch), key, patch, std::move(o)});
    }
    Self &erase(const table &t, std::string_view key, options o = {})
    {
        return append(t, {KVS_OP_DELETE, key, {}, std::move(o)});
    }
    Self &touch(const table &t, std::string_view key, std::chrono::milliseconds ttl, options o = {})
    {
        o.ttl = ttl;
        return append(t, {KVS_OP_TOUCH, key, {}, std::move(o)});
    }
    Self &add(const table &t, std::string_view key, std::int64_t by = 1, options o = {})
    {
        return append(t, {KVS_OP_ADD, key, {}, std::move(o), by});
    }
    // Changes nothing, but fails the transaction unless the condition holds.
    Self &check(const table &t, std::string_view key, options o)
    {
        return append(t, {KVS_OP_CHECK, key, {}, std::move(o)});
    }

  private:
    Self &append(const table &t, operation o)
    {
        static_cast<Self *>(this)->take(step(t, std::move(o)));
        return *static_cast<Self *>(this);
    }
};

// Up to 1,000 operations on any tables, which take effect completely or not at all.
class operations : public writes<operations>
{
  public:
    explicit operations(kvs_client *c) : c_(c)
    {
    }

    operations &get(const table &t, std::string_view key, options o = {})
    {
        take(step(t, operation(KVS_OP_GET, key, {}, std::move(o))));
        return *this;
    }

    // result->results has a result for each operation; see kvs_commit_run. If one of them fails,
    // throws its error. Of the options it uses idempotency_key and timeout.
    result commit(const options &o = {})
    {
        std::vector<kvs_step> all = step::get_all(steps_);
        kvs_result *raw;

        if (!all.empty()) {
            all[0].op.idempotency_key =
                o.idempotency_key.empty() ? nullptr : o.idempotency_key.c_str();
            all[0].op.timeout_ms = static_cast<std::uint64_t>(o.timeout.count());
        }
        (void)kvs_commit_run(c_, all.data(), all.size(), &raw);
        result r(raw);

        if (!r) {
            throw error(*r);
        }
        return r;
    }

  private:
    friend class writes<operations>;

    void take(step s)
    {
        steps_.push_back(std::move(s));
    }

    kvs_client *c_;
    std::vector<step> steps_;
};

// What the function of client::transaction reads and writes with; see kvs_tx_get. If one of its
// methods throws, let the exception pass: that run of the function writes nothing in any case.
class transaction : public writes<transaction>
{
  public:
    explicit transaction(kvs_tx *tx) : tx_(tx)
    {
    }
    transaction(const transaction &) = delete;
    transaction &operator=(const transaction &) = delete;

    std::optional<item> get(const table &t, std::string_view key, options o = {})
    {
        return get_many({step(t, operation(KVS_OP_GET, key, {}, std::move(o)))})[0];
    }
    // Gets several items in one request: get_many({{users, "u1"}, {carts, "u1"}})
    std::vector<std::optional<item>> get_many(std::vector<step> gets)
    {
        const std::vector<kvs_step> all = step::get_all(gets);
        std::vector<const kvs_item *> got(all.size());
        std::vector<std::optional<item>> out;

        checked(kvs_tx_get_many(tx_, all.data(), all.size(), got.data()));
        for (const kvs_item *i : got) {
            out.push_back(i == nullptr ? std::optional<item>() : item_of(*i));
        }
        return out;
    }
    // Returns the items of a range, or the first `limit` of them; see kvs_tx_query.
    std::vector<item> find(const table &t, const range &r = {}, std::uint32_t limit = 0)
    {
        const kvs_item *got = nullptr;
        std::size_t got_count = 0;
        std::vector<item> out;

        checked(t.with_query(r, [&](kvs_query q) {
            q.page_items = limit;
            return kvs_tx_query(tx_, t.name_.c_str(), &q, &got, &got_count);
        }));
        for (std::size_t i = 0; i < got_count; i++) {
            out.push_back(item_of(got[i]));
        }
        return out;
    }
    // The function commits only if their number is still the same.
    std::uint64_t count(const table &t, const range &r = {})
    {
        std::uint64_t sum = 0;

        checked(t.with_query(
            r, [&](const kvs_query &q) { return kvs_tx_count(tx_, t.name_.c_str(), &q, &sum); }));
        return sum;
    }
    // Returns JSON with `count` and `groups`; see kvs_tx_stats. One of the paths may be empty.
    std::string stats(const table &t, const range &r, const std::string &of,
                      const std::string &group_by = {})
    {
        bytes json{};

        checked(t.with_query(r, [&](const kvs_query &q) {
            return kvs_tx_stats(tx_, t.name_.c_str(), &q, of.empty() ? nullptr : of.c_str(),
                                group_by.empty() ? nullptr : group_by.c_str(), &json);
        }));
        return text(json);
    }

  private:
    friend class writes<transaction>;

    void checked(int rc) const
    {
        if (rc != 0) {
            throw error(*kvs_tx_error(tx_));
        }
    }

    void take(step s)
    {
        const kvs_step write = s.get();

        checked(kvs_tx_write(tx_, write.table, &write.op));
    }

    kvs_tx *tx_;
};

// Calls `function` with a kvs::transaction, commits its writes completely or not at all, and
// returns its result. If anything that it has read has changed meanwhile, it is called again, so it
// must have no other effects. If it throws, nothing is written. See kvs_transaction_run.
template <typename Function>
auto run_transaction(kvs_client *c, Function function, std::chrono::milliseconds timeout = {})
{
    using value = std::decay_t<std::invoke_result_t<Function &, transaction &>>;
    std::optional<std::conditional_t<std::is_void_v<value>, bool, value>> out;
    std::exception_ptr thrown; // must not pass through the C library
    auto run = [&](kvs_tx *raw) noexcept {
        transaction tx(raw);

        try {
            if constexpr (std::is_void_v<value>) {
                function(tx);
            } else {
                out.emplace(function(tx));
            }
        } catch (...) {
            thrown = std::current_exception();
            return 1;
        }
        return 0;
    };
    const kvs_transaction_fn call = [](void *arg, kvs_tx *raw) {
        return (*static_cast<decltype(run) *>(arg))(raw);
    };
    kvs_result *raw;

    (void)kvs_transaction_run(c, call, &run, static_cast<std::uint64_t>(timeout.count()), &raw);
    const result r(raw);

    if (r->code == 1) {
        std::rethrow_exception(thrown);
    }
    if (!r) {
        throw error(*r);
    }
    if constexpr (!std::is_void_v<value>) {
        return std::move(*out);
    }
}

// Returns items of any tables as of one moment.
inline std::vector<std::optional<item>> read_items(kvs_client *c, std::vector<step> gets)
{
    const std::vector<kvs_step> all = step::get_all(gets);
    std::vector<std::optional<item>> out;
    kvs_result *raw;

    (void)kvs_commit_run(c, all.data(), all.size(), &raw);
    const result r(raw);

    if (!r) {
        throw error(*r);
    }
    for (std::size_t i = 0; i < r->result_count; i++) {
        const kvs_result &one = *r->results[i];

        if (one.code != 0 && one.code != KVS_ENOTFOUND) {
            throw error(one);
        }
        out.push_back(one.code != 0 ? std::optional<item>() : item_of(one.item));
    }
    return out;
}

class client
{
  public:
    explicit client(const std::string &endpoints = "http://127.0.0.1:9200",
                    kvs_client_conf conf = {})
        : c_(nullptr, kvs_client_free), timeout_(conf.timeout_ms == 0 ? 10000 : conf.timeout_ms)
    {
        kvs_client *c;
        kvs_error e;

        conf.size = sizeof conf;
        conf.endpoints = endpoints.c_str();
        if (int rc = kvs_client_new(&conf, &c, &e); rc != 0) {
            throw error(rc, e.msg);
        }
        c_.reset(c);
    }

    kvs_client *get() const
    {
        return c_.get();
    }
    kvs::table table(std::string name) const
    {
        return {get(), std::move(name), timeout_};
    }

    // client.transaction([&](kvs::transaction &tx) { .. }); see run_transaction.
    template <typename Function>
    auto transaction(Function function, std::chrono::milliseconds timeout = {}) const
    {
        return run_transaction(get(), std::move(function), timeout);
    }
    // client.operations().add(stock, "tea", -1).put(orders, "o1", "tea").commit()
    kvs::operations operations() const
    {
        return kvs::operations(get());
    }
    // Returns items of any tables as of one moment: client.read({{users, "u1"}, {carts, "u1"}})
    std::vector<std::optional<item>> read(std::vector<step> gets) const
    {
        return read_items(get(), std::move(gets));
    }

    // json is the body of POST /v1/tables: {"name": "notes"}. An existing table keeps its settings,
    // even if they differ; change_table changes them.
    void create_table(const std::string &json) const
    {
        kvs_result *r;

        (void)kvs_table_create(get(), json.c_str(), &r);
        const result held(r);

        if (!held && text(r->problem) != "already_exists") {
            throw error(*r);
        }
    }
    // json is the body of PATCH /v1/tables/NAME: {"check": "@.left >= 0"}. See kvs_table_change.
    void change_table(const std::string &name, const std::string &json) const
    {
        kvs_result *r;

        (void)kvs_table_change(get(), name.c_str(), json.c_str(), &r);
        const result held(r);

        if (!held) {
            throw error(*r);
        }
    }

  private:
    std::unique_ptr<kvs_client, void (*)(kvs_client *)> c_;
    std::chrono::milliseconds timeout_;
};

} // namespace kvs

#endif
