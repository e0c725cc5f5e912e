// SPDX-License-Identifier: MIT
package kvs.client;

/** Inserts values into a filter; see {@link Option#where}. */
final class Filter {
    private Filter() {}

    static String format(String template, Object[] values) {
        StringBuilder filter = new StringBuilder();
        int count = 0;
        char quote = 0; // that of the string which is open
        for (int at = 0; at < template.length(); at++) {
            char c = template.charAt(at);
            if (quote == 0 && template.startsWith("{}", at)) {
                filter.append(count < values.length ? literal(values[count]) : "");
                count++;
                at++;
                continue;
            }
            filter.append(c);
            if (quote != 0 && c == '\\' && at + 1 < template.length()) {
                filter.append(template.charAt(++at));
            } else if (c == quote) {
                quote = 0;
            } else if (quote == 0 && (c == '"' || c == '\'')) {
                quote = c;
            }
        }
        if (count != values.length) {
            throw KvsException.invalid("the filter " + template + " has " + count
                    + " placeholders for " + values.length
                    + " values: write {} for each value, without quotes around it");
        }
        return filter.toString();
    }

    private static String literal(Object value) {
        String json = Json.write(value);
        if (json.startsWith("{") || json.startsWith("[")) {
            throw KvsException.invalid(
                    "a filter cannot contain " + json + ": use text, a number, a Boolean or null");
        }
        return json;
    }
}
