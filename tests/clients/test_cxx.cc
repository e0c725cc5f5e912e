// SPDX-License-Identifier: MIT
//
// Tests upserts, pages in both directions and live queries of kvs/client.hpp. KVS_URL is the address
// of a server.
#include <cstdlib>
#include <iostream>

#include "kvs/client.hpp"

static void same(const std::string &expected, const std::string &found)
{
    if (expected != found) {
        std::cerr << "'" << found << "' is not '" << expected << "'\n";
        std::exit(1);
    }
}

static std::string keys_of(const kvs::page &page)
{
    std::string keys;

    for (const kvs::item &item : page.items) {
        keys += item.key;
    }
    return keys;
}

static std::string differences(kvs::items &live)
{
    std::string said;

    for (const kvs::item &item : live) {
        if (item.change == KVS_CHANGE_READY) {
            break;
        }
        said += kvs::name_of(item.change) + (" " + item.key + ";");
    }
    return said;
}

int main()
{
    kvs::client client(std::getenv("KVS_URL"));
    const kvs::table whole = client.table("t"), mine = whole.within("cxx");
    kvs::items watch = mine.watch();
    kvs::options upsert;
    kvs::range range;

    upsert.upsert = true;
    whole.put("other", "v");
    for (const char *key : {"1", "2", "3", "4"}) {
        mine.patch(key, kvs::increment("/total", std::atoi(key)), upsert);
    }
    same("1", watch.begin()->key);

    range.index = "total";
    range.any_of = {"1", "3", "4"};
    const kvs::page second = mine.page(range, 2, mine.page(range, 2).next);
    same("4", keys_of(second));
    same("13", keys_of(mine.page_before(range, 2, second.previous)));

    range.any_of = {"1", "3"};
    kvs::items live = mine.live(range);
    same("enter 1;enter 3;", differences(live));
    mine.erase("3");
    same("leave 3;", differences(live));

    range.any_of.reset();
    range.descending = true;
    kvs::items last = mine.live_first(range, 1);
    same("enter 4;", differences(last));
    mine.erase("4");
    same("enter 2;leave 4;", differences(last));

    kvs::items changes = whole.watch();
    client.operations().put(whole, "cxx/a", "1").put(whole, "cxx/b", "2").commit();
    auto change = changes.begin();
    const kvs::item first = *change;
    same("16", std::to_string(first.transaction.size()));
    same("2", std::to_string(first.transaction_changes));
    same(first.transaction, (++change)->transaction);

    kvs_item removed{};
    removed.change = KVS_CHANGE_DELETE;
    removed.previous_lost = 1;
    same("1", std::to_string(kvs::item_of(removed).previous_lost));
    same("0", std::to_string(first.previous_lost));
}
