// SPDX-License-Identifier: MIT
package kvs.client;

import java.io.ByteArrayOutputStream;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import kvs.client.KvsException.Outcome;
import kvs.client.KvsException.Reason;
import kvs.client.Operation.Kind;
import kvs.client.Values.Query;

/** One request of a batch, and what its attempts have revealed about each operation. */
final class BatchRequest {
    private final Table table;
    private final List<Operation> operations;
    private final Request request;
    private final Object[] successes;
    private final Reply[] failures;

    BatchRequest(Table table, List<Operation> operations, String key, boolean isAtomic) {
        this.table = table;
        this.operations = operations;
        successes = new Object[operations.size()];
        failures = new Reply[operations.size()];
        ByteArrayOutputStream body = new ByteArrayOutputStream();
        operations.forEach(operation -> body.writeBytes(operation.line()));
        Query query = new Query().add("acks", table.acks).add("atomic", isAtomic ? true : null);
        request = new Request("POST", table.path() + "/batch" + query);
        request.setBody(new Values.Encoded(body.toByteArray(), "application/x-ndjson"));
        request.routingKey = operations.get(0).routingKey();
        request.useKey(key);
        request.parser = this::parse;
    }

    /** Sets the result of each operation. Returns the error of the whole request, or null. */
    KvsException send(long deadline) {
        Reply reply = table.session.call(request, table.timeout, deadline);
        KvsException error = reply.isSuccess() ? null : request.error(reply);
        for (int i = 0; i < operations.size(); i++) {
            boolean isAnswered = successes[i] != null || failures[i] != null;
            operations.get(i).result = isAnswered ? resultOf(i) : error;
        }
        return error;
    }

    /** Sets the results if an earlier request has failed. */
    void skip(KvsException earlier) {
        String message = "not sent, because an operation before it failed: " + earlier.getMessage();
        KvsException notSent =
                new KvsException(Reason.UNAVAILABLE, message, "not_sent", Outcome.NOT_APPLIED);
        for (Operation operation : operations) {
            // With a key, an earlier call may have applied these operations.
            operation.result = request.key == null ? notSent : earlier;
        }
    }

    /** Returns the error of the operation that made an atomic batch fail, or null. */
    KvsException cause() {
        for (int i = 0; i < operations.size(); i++) {
            Reply failure = failures[i];
            if (failure == null || failure.code().equals("conflict")) {
                continue;
            }
            if (operations.get(i).kind != Kind.GET || failure.status != 404) {
                return errorOf(i);
            }
        }
        return null;
    }

    private Reply parse(Reply reply) {
        List<String> lines = reply.text().lines().toList();
        if (lines.size() != operations.size()) {
            throw new IllegalArgumentException(
                    lines.size() + " results for " + operations.size() + " operations");
        }
        for (int i = 0; i < lines.size(); i++) {
            if (successes[i] == null) { // otherwise it was applied, whatever happens to a retry
                record(i, Json.object(Json.read(lines.get(i))), reply);
            }
        }
        // If one operation is worth retrying, all are sent again under the same key.
        for (Reply failure : failures) {
            if (failure != null && failure.status >= 500 && failure.isTransient()) {
                return failure;
            }
        }
        return reply;
    }

    private void record(int index, Map<String, Object> line, Reply reply) {
        Reply earlier = failures[index];
        if ((Long) line.get("status") < 400) {
            successes[index] = operations.get(index).parseSuccess(line);
            failures[index] = null;
            if (line.get("not_indexed") instanceof List<?> indexes) {
                table.session.warnNotIndexed(table.name, indexes);
            }
            table.session.warnNotJson(table.name, line.get("not_json"));
        } else {
            failures[index] = Reply.fromFailedLine(line, reply);
            failures[index].doubt = earlier != null && (earlier.doubt || earlier.isAmbiguous());
        }
    }

    private Object resultOf(int index) {
        if (successes[index] != null) {
            return successes[index];
        }
        Kind kind = operations.get(index).kind;
        if (kind == Kind.PUT || !failures[index].code().equals("not_found")) {
            return errorOf(index);
        }
        return kind == Kind.GET ? Optional.empty() : Boolean.FALSE;
    }

    private KvsException errorOf(int index) {
        Operation operation = operations.get(index);
        Reply failure = failures[index];
        Outcome outcome = operation.kind == Kind.GET ? null : failure.outcome(request.doubt);
        boolean needsKey = operations.size() == 1 || outcome == Outcome.UNKNOWN;
        String what = operation.kind.text + " " + operation.key;
        return failure.error(what, outcome, needsKey ? request.key : null);
    }
}
