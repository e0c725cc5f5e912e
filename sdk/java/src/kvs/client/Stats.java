// SPDX-License-Identifier: MIT
package kvs.client;

import java.math.BigDecimal;
import java.math.MathContext;
import java.util.List;
import java.util.Map;

/**
 * Describes one member of the items of a query.
 *
 * @param count of the items
 * @param numberCount of those in which the member is neither missing nor null
 * @param sum exact; 0 without numbers
 * @param min null without numbers
 * @param max null without numbers
 */
public record Stats(long count, long numberCount, BigDecimal sum, BigDecimal min, BigDecimal max) {
    static final Stats NONE = new Stats(0, 0, BigDecimal.ZERO, null, null);
    private static final MathContext SUMS = new MathContext(76); // twice the digits of a server's

    /**
     * Divides the sum by the number of its terms.
     *
     * @return up to 34 digits; null without numbers
     */
    public BigDecimal average() {
        return numberCount == 0
                ? null
                : sum.divide(BigDecimal.valueOf(numberCount), MathContext.DECIMAL128);
    }

    /** Adds a group of a page. */
    Stats with(Map<String, Object> group) {
        List<Map<String, Object>> described = Json.list(group.get("stats"));
        if (described.size() > 1) {
            throw KvsException.invalid("statsOf must be a single path");
        }
        long items = count + (Long) group.get("count");
        if (described.isEmpty() || !described.get(0).containsKey("min")) {
            return new Stats(items, numberCount, sum, min, max);
        }
        Map<String, Object> more = described.get(0);
        BigDecimal least = new BigDecimal(more.get("min").toString());
        BigDecimal most = new BigDecimal(more.get("max").toString());
        return new Stats(items, numberCount + (Long) more.get("count"),
                sum.add(new BigDecimal(more.get("sum").toString()), SUMS),
                min == null ? least : min.min(least), max == null ? most : max.max(most));
    }
}
