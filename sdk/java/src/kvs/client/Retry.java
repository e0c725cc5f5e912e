// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;

/** The pauses between the attempts of one call; sdk/client/protocol.md has the rules. */
final class Retry {
    /** Returned instead of a pause if there is no further attempt. */
    static final long GIVE_UP = -1;

    private static final double FIRST_PAUSE_MS = 10;
    private static final double PAUSE_MS_MAX = 100;
    // Followed immediately; after that with pauses, because maps may disagree.
    private static final int REDIRECTS_MAX = 3;

    /**
     * Protects a cluster in trouble from its clients. Each retry spends an interval of time, and
     * each call earns a fifth of one. Up to 10 seconds can be saved.
     */
    static final class Budget {
        private static final long SAVED_MS = 10_000;

        private final double interval;
        private double spentUntil = Double.NEGATIVE_INFINITY;

        Budget(double perSecond) {
            interval = 1000 / Math.max(perSecond, 1e-9);
        }

        synchronized void refill() {
            spentUntil = Double.NEGATIVE_INFINITY;
        }

        synchronized void earn() {
            spentUntil -= interval / 5;
        }

        /** Returns how long the retry must wait, in ms. */
        synchronized double spend(long now) {
            spentUntil = Math.max(spentUntil, now - SAVED_MS) + interval;
            return Math.max(0, spentUntil - now);
        }
    }

    private final Budget budget;
    private final long deadline;
    private int redirects;
    private double backoff = FIRST_PAUSE_MS;

    Retry(Budget budget, long deadline) {
        this.budget = budget;
        this.deadline = deadline;
    }

    /** Returns the ms until the next attempt, or {@link #GIVE_UP}. */
    long pause(Reply reply, boolean isRedirect, long now) {
        if (!reply.isTransient()) {
            return GIVE_UP;
        }
        if (reply.superseded) {
            return 0;
        }
        ThreadLocalRandom random = ThreadLocalRandom.current();
        double pause = 0;
        if (isRedirect) {
            redirects++;
        }
        if (!isRedirect || redirects > REDIRECTS_MAX) {
            pause = backoff * random.nextDouble(0.5, 1);
            backoff = Math.min(PAUSE_MS_MAX, backoff * 2);
        }
        if (reply.retryAfter() > pause) {
            pause = reply.retryAfter() * random.nextDouble(1, 1.125);
        }
        if (now + pause < deadline) {
            pause = Math.max(pause, budget.spend(now));
        }
        return now + pause < deadline ? Math.round(pause) : GIVE_UP;
    }

    /** The last attempt often has too little time, so earlier ones tell more. */
    static final class Causes {
        private Object refusal;
        private Object breakdown;

        /** Remembers a failure. One without a response also gets the earlier cause. */
        void note(Reply reply) {
            Object detail = reply.problem.get("detail");
            if (reply.status >= 500 || reply.status == 429) {
                refusal = detail;
            } else if (reply.status == 0) {
                Object cause = refusal == null && reply.timedOut ? breakdown : refusal;
                if (cause != null) {
                    String both = detail + ". Before that: " + cause;
                    reply.problem = Map.of("code", reply.code(), "detail", both);
                }
                breakdown = reply.timedOut ? breakdown : detail;
            }
        }
    }
}
