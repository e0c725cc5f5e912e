// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.List;
import kvs.client.Operation.Kind;

/** An operation of a transaction, with its table. */
record Step(Table table, Operation operation) {
    Step {
        table.place(operation.options);
        operation.table = table.name;
        operation.line(); // so that it is checked now, and later changes of the value do not count
    }

    static List<Step> getsOf(List<ItemName> items) {
        return items.stream()
                .map(item
                        -> new Step(
                                item.table(), new Operation(Kind.GET, item.key(), new Options())))
                .toList();
    }

    /** Returns what is equal for operations on the same item. */
    Object name() {
        return List.of(table.name, operation.name());
    }

    boolean isQuery() {
        return operation.kind == Kind.QUERY;
    }

    /** Returns another operation on the same item. */
    Step withKind(Kind kind, Option... more) {
        return new Step(table, operation.withKind(kind, more));
    }

    @Override
    public String toString() {
        return operation + " in " + table.name;
    }
}
