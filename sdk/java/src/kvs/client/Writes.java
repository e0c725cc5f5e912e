// SPDX-License-Identifier: MIT
package kvs.client;

import kvs.client.Operation.Kind;

/**
 * The writes and checks of a transaction. The methods are those of {@link Table}, with the table as
 * their first argument.
 *
 * @param <S> the class that has these methods
 */
public abstract sealed class Writes<S> permits Operations, Transaction {
    Writes() {}

    abstract S append(Step step);

    /**
     * Adds a {@link Table#put}.
     *
     * @param table of the item
     * @param key of the item
     * @param value to store
     * @param more ttl, ifAbsent, ifVersion, partitionKey, indexes, contentType, where
     * @return this object
     */
    public S put(Table table, String key, Object value, Option... more) {
        return append(
                new Step(table, Operation.put(key, value, table.place(Kind.PUT.parse(more)))));
    }

    /**
     * Adds a {@link Table#patch}. A missing item fails the transaction.
     *
     * @param table of the item
     * @param key of the item
     * @param patch a Map or a List
     * @param more where, select, ifVersion, ttl, partitionKey
     * @return this object
     */
    public S patch(Table table, String key, Object patch, Option... more) {
        return append(new Step(table, Operation.patch(key, patch, Kind.PATCH.parse(more))));
    }

    /**
     * Adds a {@link Table#delete}.
     *
     * @param table of the item
     * @param key of the item
     * @param more ifVersion, partitionKey, where
     * @return this object
     */
    public S delete(Table table, String key, Option... more) {
        return append(new Step(table, new Operation(Kind.DELETE, key, Kind.DELETE.parse(more))));
    }

    /**
     * Adds a {@link Table#touch}. A missing item fails the transaction.
     *
     * @param table of the item
     * @param key of the item
     * @param more ttl, partitionKey, where
     * @return this object
     */
    public S touch(Table table, String key, Option... more) {
        return append(new Step(table, new Operation(Kind.TOUCH, key, Kind.TOUCH.parse(more))));
    }

    /**
     * Adds a {@link Table#add}.
     *
     * @param table of the item
     * @param key of the item
     * @param by the amount
     * @param more ttl, partitionKey, where
     * @return this object
     */
    public S add(Table table, String key, long by, Option... more) {
        return append(new Step(table, Operation.add(key, by, Kind.ADD.parse(more))));
    }

    /**
     * Adds a check, which changes nothing, but fails the transaction unless its condition holds.
     *
     * @param table of the item
     * @param key of the item
     * @param more ifVersion, ifAbsent, ifPresent, where, partitionKey
     * @return this object
     */
    public S check(Table table, String key, Option... more) {
        return append(new Step(table, new Operation(Kind.CHECK, key, Kind.CHECK.parse(more))));
    }
}
