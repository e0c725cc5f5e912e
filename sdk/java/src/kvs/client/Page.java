// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.List;

/**
 * One page of a list or query.
 *
 * @param items in the order of the list or query
 * @param next the {@link Option#cursor} of the next page, or null if this is the last one
 * @param previous for {@link Option#before}; null if this page is known to be the first
 */
public record Page(List<Item> items, String next, String previous) {}
