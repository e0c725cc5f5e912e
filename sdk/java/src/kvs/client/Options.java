// SPDX-License-Identifier: MIT
package kvs.client;

import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.StringJoiner;
import javax.net.ssl.SSLContext;

/** The options of one call, checked and typed. Null stands for an option that was not given. */
final class Options {
    /** An option, and the method of {@link Option} that makes it. */
    enum Name {
        ACKS("acks"),
        AFTER("after"),
        ANY_OF("anyOf"),
        AS_PUT("asPut"),
        BEFORE("before"),
        CONTENT_TYPE("contentType"),
        CURSOR("cursor"),
        END("end"),
        EQ("eq"),
        EXACT("exact"),
        GROUP_BY("groupBy"),
        IDEMPOTENCY_KEY("idempotencyKey"),
        IF_ABSENT("ifAbsent"),
        IF_PRESENT("ifPresent"),
        IF_VERSION("ifVersion"),
        INDEXES("indexes"),
        LIMIT("pageSize"),
        MAPPER("Jackson.mapper"),
        MAX_ANSWER("maxAnswer"),
        OF("statsOf"),
        ORDER("descending"),
        PAGE_LIMIT("limit"),
        PARTITION_KEY("partitionKey"),
        PREFIX("prefix"),
        READ("read"),
        REPEATABLE("repeatable"),
        RETRIES_PER_SECOND("retriesPerSecond"),
        SELECT("select"),
        START("start"),
        TIMEOUT("timeout"),
        TLS("tls"),
        TOKEN("token"),
        TOKEN_FILE("tokenFile"),
        TRY_TIMEOUT("tryTimeout"),
        TTL("ttl"),
        UNIQUE("unique"),
        UPSERT("upsert"),
        VALUE("value"),
        VALUES("withoutValues"),
        VERSION("version"),
        WAIT("withoutWaiting"),
        WHERE("where");

        private final String method;
        private final String text = name().toLowerCase(Locale.ROOT);

        Name(String method) {
            this.method = method;
        }

        Option of(Object value) {
            return new Option(text, value);
        }
    }

    /** The values for several members of a compound index. */
    record Compound(Object first, List<Object> more) {}

    Option[] given = {};

    // Items
    String ttl; // as in the API: "500ms" or "none"
    boolean ifAbsent;
    boolean ifPresent;
    String ifVersion;
    byte[] partitionKey;
    String idempotencyKey;
    Map<String, Object> indexes;
    String contentType;
    boolean asPut;
    boolean upsert;
    String where;
    String select;

    // Lists and queries
    Object eq;
    boolean hasEq; // even if it is null
    List<Object> moreEq = List.of(); // for the members after the first
    List<Object> anyOf = List.of();
    String prefix;
    boolean exact;
    Object start;
    Object end;
    boolean descending;
    boolean withValues = true;
    int pageSize = 1000;
    Integer limit;
    String cursor = "";
    String before = "";
    String of;
    String groupBy;
    String unique;
    boolean waitsForIndex = true;

    // Waiting, changes and locks
    String version;
    String after;
    Object value = "";

    // Clients and tables
    String authorization;
    Path tokenFile;
    Long timeout; // ms
    Long tryTimeout; // ms
    double retriesPerSecond = 10;
    int maxAnswer = 64 << 20;
    SSLContext tls;
    String read;
    String acks;
    boolean repeatable;
    Mapper mapper; // Table.place also gives it to the options of each call

    /** Throws INVALID_REQUEST if an option is not among those that the method allows. */
    static Options parse(String method, Option[] given, Name... allowed) {
        Options options = new Options();
        options.given = given;
        for (Option option : given) {
            options.set(find(method, option, allowed), option.value());
        }
        return options;
    }

    long timeoutOr(long fallback) {
        return timeout == null ? fallback : timeout;
    }

    private static Name find(String method, Option option, Name[] allowed) {
        StringJoiner methods = new StringJoiner(", ");
        for (Name name : allowed) {
            if (name.text.equals(option.name())) {
                return name;
            }
            methods.add(name.method);
        }
        String given = option.name();
        for (Name name : Name.values()) {
            given = name.text.equals(option.name()) ? name.method : given;
        }
        throw KvsException.invalid(
                method + " has no option " + given + ". Its options: " + methods);
    }

    /** Refuses what a put could not store as one value of an index. Null stands for none. */
    private static Object selector(Object given) {
        Values.refuseUnsortable(given);
        if (given != null && !(given instanceof byte[]) && !Json.isScalar(given)) {
            throw KvsException.invalid(given + " cannot select items: pass the text, bytes or "
                    + "number that the items hold. For a compound index, write eq(a, b)");
        }
        return given;
    }

    private static Object bound(Object given) {
        if (given instanceof Boolean) {
            throw KvsException.invalid(given + " cannot select items: use text, bytes or a number");
        }
        return selector(given);
    }

    /** Refuses a {@code where} or {@code select} that a server could take for none. */
    private static String text(Name name, Object given) {
        if (given instanceof String text && !text.isEmpty()) {
            return text;
        }
        throw KvsException.invalid(name.method + " is null or empty");
    }

    /** For other options, the last one counts. A condition must not be dropped in that way. */
    private static String once(String former, Name name, Object given, String advice) {
        if (former != null) {
            throw KvsException.invalid(name.method + " is given twice: " + advice);
        }
        return text(name, given);
    }

    private static Object member(Object given) {
        if (given == null) {
            throw KvsException.invalid(given + " cannot select items: use text, bytes or a number");
        }
        return selector(given);
    }

    private void setEq(Object given) {
        if (eq != null && !Objects.deepEquals(eq, given)) {
            throw KvsException.invalid("eq is given twice: query each value separately, or for a "
                    + "compound index, write eq(a, b)");
        }
        hasEq = true;
        if (given instanceof Compound values) {
            eq = member(values.first);
            moreEq = values.more.stream().map(Options::member).toList();
            return;
        }
        eq = selector(given);
        moreEq = List.of();
    }

    private void setAnyOf(List<?> given) {
        if (given.isEmpty() || !anyOf.isEmpty()) {
            throw KvsException.invalid("anyOf must be given once, with at least one value");
        }
        anyOf = given.stream().map(Options::member).toList();
    }

    private void set(Name name, Object given) {
        switch (name) {
            case ACKS:
                acks = (String) given;
                break;
            case AFTER:
                after = (String) given;
                break;
            case ANY_OF:
                setAnyOf((List<?>) given);
                break;
            case BEFORE:
                before = Objects.requireNonNullElse((String) given, "");
                break;
            case GROUP_BY:
                groupBy = once(groupBy, name, given, "join the paths with commas");
                break;
            case OF:
                of = once(of, name, given, "make a call for each path");
                break;
            case UPSERT:
                upsert = true;
                break;
            case AS_PUT:
                asPut = true;
                break;
            case CONTENT_TYPE:
                contentType = (String) given;
                break;
            case CURSOR:
                cursor = Objects.requireNonNullElse((String) given, "");
                break;
            case END:
                end = bound(given);
                break;
            case EQ:
                setEq(given);
                break;
            case EXACT:
                exact = true;
                break;
            case IDEMPOTENCY_KEY:
                idempotencyKey = (String) given;
                break;
            case IF_ABSENT:
                ifAbsent = true;
                break;
            case IF_PRESENT:
                ifPresent = true;
                break;
            case IF_VERSION:
                ifVersion = String.valueOf(given); // null must not make the write unconditional
                break;
            case INDEXES:
                indexes = Json.object(given);
                break;
            case LIMIT:
                pageSize = ((Number) given).intValue();
                break;
            case MAPPER:
                mapper = (Mapper) given;
                break;
            case MAX_ANSWER:
                maxAnswer = (int) given;
                break;
            case ORDER:
                descending = "desc".equals(given);
                break;
            case PAGE_LIMIT:
                limit = (int) given;
                break;
            case PARTITION_KEY:
                partitionKey = Values.keyBytes(given);
                break;
            case PREFIX:
                prefix = (String) given;
                break;
            case READ:
                read = (String) given;
                break;
            case REPEATABLE:
                repeatable = true;
                break;
            case RETRIES_PER_SECOND:
                retriesPerSecond = (double) given;
                break;
            case SELECT:
                select = once(select, name, given, "join the paths with commas");
                break;
            case START:
                start = bound(given);
                break;
            case TIMEOUT:
                timeout = (Long) given;
                break;
            case TLS:
                tls = (SSLContext) given;
                break;
            case TOKEN:
                authorization = (String) given;
                break;
            case TOKEN_FILE:
                tokenFile = (Path) given;
                break;
            case TRY_TIMEOUT:
                tryTimeout = (Long) given;
                break;
            case TTL:
                ttl = (String) given;
                break;
            case UNIQUE:
                unique = text(name, given);
                break;
            case VALUE:
                value = given;
                break;
            case VALUES:
                withValues = (boolean) given;
                break;
            case VERSION:
                version = (String) given;
                break;
            case WAIT:
                waitsForIndex = (boolean) given;
                break;
            case WHERE:
                where = once(where, name, given, "join the filters with &&");
                break;
            default:
                throw new AssertionError(name);
        }
    }
}
