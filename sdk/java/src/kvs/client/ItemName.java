// SPDX-License-Identifier: MIT
package kvs.client;

/**
 * Names an item for {@link Client#read} and {@link Transaction#getMany}; see {@link Table#item}.
 *
 * @param table for an item with a partition key, one from {@link Table#within}
 * @param key of the item
 */
public record ItemName(Table table, String key) {}
