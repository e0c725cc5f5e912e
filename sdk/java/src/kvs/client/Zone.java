// SPDX-License-Identifier: MIT
package kvs.client;

/**
 * Finds out whether a zone is near; see "Zones" in sdk/client/protocol.md. Races between threads
 * may lose a count, which is harmless.
 */
final class Zone {
    private static final long NEAR_MS = 30; // only a zone that is near can respond this fast
    // After so many reads without such a response, a zone is far.
    private static final int SLOW_READS_MAX = 3;
    // How long a zone comes last after an attempt has timed out there.
    private static final long SILENT_MS = 10_000;

    /** The servers with the least distance are chosen. */
    enum Distance { NEAR, UNKNOWN, FAR, SILENT }

    volatile boolean isNear;
    volatile long silentUntil;
    private volatile int slowReads;

    /**
     * Notes how an attempt has ended. Only a read can show that a zone is far, because writes and
     * long polls also wait for other things.
     */
    void record(Reply reply, long ms, boolean isRead) {
        if (reply.isUnreachable() && reply.timedOut) {
            silentUntil = Clock.now() + SILENT_MS;
        }
        if (reply.isUnreachable() || reply.status == 0) {
            return;
        }
        silentUntil = 0;
        if (ms < NEAR_MS) {
            isNear = true;
        } else if (isRead) {
            slowReads = Math.min(slowReads + 1, SLOW_READS_MAX);
        }
    }

    /** The zone that has returned the map counts as near until it proves far. */
    Distance distance(boolean isSource) {
        if (isNear) {
            return Distance.NEAR;
        }
        if (slowReads >= SLOW_READS_MAX) {
            return Distance.FAR;
        }
        return isSource ? Distance.NEAR : Distance.UNKNOWN;
    }
}
