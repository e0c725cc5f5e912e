// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.List;
import kvs.client.Operation.Kind;
import kvs.client.Options.Name;

/**
 * Up to 1,000 operations on any tables, which take effect in order, and completely or not at all.
 * Not thread-safe.
 */
public final class Operations extends Writes<Operations> {
    private final Session session;
    private final List<Step> steps = new ArrayList<>();

    Operations(Session session) {
        this.session = session;
    }

    /**
     * Adds a {@link Table#get}.
     *
     * @param table of the item
     * @param key of the item
     * @param more partitionKey, select, where
     * @return this object
     */
    public Operations get(Table table, String key, Option... more) {
        return append(new Step(table, new Operation(Kind.GET, key, Kind.GET.parse(more))));
    }

    /**
     * Runs the transaction.
     *
     * @param more idempotencyKey, timeout
     * @return the results, as those of a {@link Batch}. If the transaction took effect, but a
     *         result is too large to be returned, an exception is in its place
     * @throws KvsException that of the operation that failed; see {@link KvsException#operation}
     */
    public List<Object> commit(Option... more) {
        Options options = Options.parse("commit", more, Name.IDEMPOTENCY_KEY, Name.TIMEOUT);
        if ("".equals(options.idempotencyKey)) {
            throw KvsException.invalid("the idempotencyKey is empty");
        }
        Commit commit = new Commit(session, options.timeoutOr(session.timeout), steps);
        commit.key = options.idempotencyKey;
        return commit.send();
    }

    @Override
    Operations append(Step step) {
        steps.add(step);
        return this;
    }
}
