// SPDX-License-Identifier: MIT
package kvs.client;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import kvs.client.KvsException.Outcome;
import kvs.client.KvsException.Reason;
import kvs.client.Operation.Kind;
import kvs.client.Values.Query;

/** One request of a batch, and what its attempts have revealed about each operation. */
final class BatchRequest {
    /** Of a response; the largest item fits, even in base64. */
    private static final int REST_BYTES_MAX = 32 << 20;

    /** REST: gets that did not fit into an earlier response. */
    enum Form { PLAIN, ATOMIC, REST }

    private final Table table;
    private final Form form;
    private final List<Operation> operations;
    private final Request request;
    private final Object[] successes;
    private final Reply[] failures;

    BatchRequest(Table table, List<Operation> operations, String key, Form form) {
        this.form = form;
        this.table = table;
        this.operations = operations;
        successes = new Object[operations.size()];
        failures = new Reply[operations.size()];
        ByteArrayOutputStream body = new ByteArrayOutputStream();
        operations.forEach(operation -> body.writeBytes(operation.line()));
        Query query = new Query().add("acks", table.acks);
        query.add("atomic", form == Form.ATOMIC ? true : null);
        query.add("max_bytes", form == Form.REST ? REST_BYTES_MAX : null);
        boolean onlyReads = operations.stream().allMatch(Operation::onlyReads);
        request =
                new Request("POST", table.path() + (onlyReads ? "/batch/read" : "/batch") + query);
        request.setBody(new Values.Encoded(body.toByteArray(), "application/x-ndjson"));
        request.addHeader("Accept", Response.LEAN);
        request.routingKey = operations.get(0).routingKey();
        request.useKey(key);
        request.parser = this::parse;
        request.name = operations.size() == 1 ? operations.get(0).toString() : null;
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
        if (Arrays.stream(failures).noneMatch(f -> f != null && f.code().equals("conflict"))) {
            return null;
        }
        for (int i = 0; i < operations.size(); i++) {
            if (failures[i] != null && !failures[i].code().equals("conflict")) {
                boolean isGet = operations.get(i).kind == Kind.GET;
                return isGet ? errorOf(i, outcomeOfWrites()) : errorOf(i);
            }
        }
        return null;
    }

    /** A get has no outcome, but the writes that it has made fail have one. */
    private Outcome outcomeOfWrites() {
        for (int i = 0; i < operations.size(); i++) {
            if (failures[i] != null && operations.get(i).kind != Kind.GET) {
                return failures[i].outcome(request.doubt);
            }
        }
        return null;
    }

    /**
     * Returns a request for the gets that did not fit into the response, or null. It leaves out
     * those whose item a later operation may have changed, and ends if none of a rest did fit.
     */
    BatchRequest rest() {
        if (Arrays.stream(failures).allMatch(Objects::isNull)) {
            return null;
        }
        List<Operation> unread = new ArrayList<>();
        Set<List<ByteBuffer>> written = new HashSet<>();
        for (int i = operations.size() - 1; i >= 0; i--) {
            Operation one = operations.get(i);
            var item = List.of(ByteBuffer.wrap(one.routingKey()), ByteBuffer.wrap(one.keyBytes));
            if (!one.onlyReads()) {
                written.add(item);
            } else if (failures[i] != null && failures[i].status == 413
                    && !written.contains(item)) {
                unread.add(one);
            }
        }
        Collections.reverse(unread);
        boolean isStuck = form == Form.REST && unread.size() == operations.size();
        return isStuck || unread.isEmpty() ? null
                                           : new BatchRequest(table, unread, null, Form.REST);
    }

    private Reply parse(Reply reply) {
        var lines = Response.results(reply, operations.size());
        for (int i = 0; i < lines.size(); i++) {
            if (successes[i] == null) { // otherwise it was applied, whatever happens to a retry
                record(i, lines.get(i), reply);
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
        return kind == Kind.GET || kind == Kind.PATCH ? Optional.empty() : Boolean.FALSE;
    }

    private KvsException errorOf(int index) {
        boolean isGet = operations.get(index).kind == Kind.GET;
        return errorOf(index, isGet ? null : failures[index].outcome(request.doubt));
    }

    private KvsException errorOf(int index, Outcome outcome) {
        boolean needsKey = operations.size() == 1 || outcome == Outcome.UNKNOWN;
        return failures[index].error(
                operations.get(index).toString(), outcome, needsKey ? request.key : null);
    }
}
