// SPDX-License-Identifier: MIT
//
// Moves money between two accounts in a transaction.
#include <cstdlib>
#include <iostream>
#include <kvs/client.hpp>

int main()
{
    const char *endpoints = std::getenv("KVS_ENDPOINTS");

    try {
        const kvs::client client(endpoints != nullptr ? endpoints : "http://127.0.0.1:9200");
        const kvs::table accounts = client.table("accounts");

        client.create_table(R"({"name": "accounts"})");
        client.operations().put(accounts, "a", "50").put(accounts, "b", "0").commit();

        // This is called again if "a" changes before the commit.
        client.transaction([&](kvs::transaction &tx) {
            const long balance = std::stol(tx.get(accounts, "a").value().value);

            if (balance < 10) {
                throw std::runtime_error("too poor"); // nothing is written
            }
            tx.put(accounts, "a", std::to_string(balance - 10)).add(accounts, "b", 10);
        });

        for (const auto &account : client.read({{accounts, "a"}, {accounts, "b"}})) {
            std::cout << account.value().key << " has " << account.value().value << '\n';
        }
    } catch (const std::exception &e) {
        std::cerr << "pay: " << e.what() << '\n';
        return 1;
    }
}
