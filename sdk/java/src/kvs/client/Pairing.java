// SPDX-License-Identifier: MIT
package kvs.client;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.IntStream;

/**
 * Finds the stored element from which a class has made each element of a list. The class may have
 * sorted, dropped or changed some. See "Updates" in sdk/client/protocol.md.
 */
final class Pairing {
    private static final Pattern TIME =
            Pattern.compile("([\\d-]{10}T[\\d:]{8})\\.?(\\d*?)0*(?:Z|\\+00:00)");

    /** A scalar within an element. */
    private record Leaf(String path, Object value) {}

    private Pairing() {}

    /** Returns the place in the stored list for each one in the base for which it is certain. */
    static Map<Integer, Integer> of(List<?> stored, List<?> base) {
        List<Set<Leaf>> olds = stored.stream().map(Pairing::leavesOf).toList();
        List<Set<Leaf>> reads = base.stream().map(Pairing::leavesOf).toList();
        Set<String> paths = new HashSet<>();
        reads.forEach(read -> read.forEach(leaf -> paths.add(leaf.path)));
        Map<Integer, Integer> pairs = new HashMap<>();
        if (olds.size() == reads.size()
                && IntStream.range(0, olds.size())
                           .allMatch(at -> reads.get(at).containsAll(only(paths, olds.get(at))))) {
            IntStream.range(0, olds.size()).forEach(at -> pairs.put(at, at));
            return pairs;
        }

        // Only the members that the class has left as they were identify an element.
        Map<Leaf, Integer> supply = new HashMap<>();
        olds.forEach(old -> old.forEach(leaf -> supply.merge(leaf, 1, Integer::sum)));
        reads.forEach(read -> read.forEach(leaf -> supply.merge(leaf, -1, Integer::sum)));
        paths.removeAll(new HashSet<>(supply.keySet()
                                              .stream()
                                              .filter(leaf -> supply.get(leaf) < 0)
                                              .map(Leaf::path)
                                              .toList()));
        Map<Set<Leaf>, List<Integer>> sources = group(paths, olds);
        group(paths, reads).forEach((key, alike) -> {
            List<Integer> found = sources.getOrDefault(key, List.of());
            boolean areSame = found.stream().map(stored::get).distinct().count() == 1;
            for (int i = 0; areSame && found.size() >= alike.size() && i < alike.size(); i++) {
                pairs.put(alike.get(i), found.get(i));
            }
        });
        return pairs;
    }

    private static Set<Leaf> only(Set<String> paths, Set<Leaf> leaves) {
        Set<Leaf> some = new HashSet<>(leaves);
        some.removeIf(leaf -> !paths.contains(leaf.path));
        return some;
    }

    private static Map<Set<Leaf>, List<Integer>> group(Set<String> paths, List<Set<Leaf>> all) {
        Map<Set<Leaf>, List<Integer>> groups = new HashMap<>();
        for (int at = 0; at < all.size(); at++) {
            groups.computeIfAbsent(only(paths, all.get(at)), any -> new ArrayList<>()).add(at);
        }
        return groups;
    }

    private static Set<Leaf> leavesOf(Object element) {
        Set<Leaf> leaves = new HashSet<>();
        collect(element, "", leaves);
        return leaves;
    }

    /** Numbers and times have one form, whoever has written them. */
    private static void collect(Object plain, String path, Set<Leaf> leaves) {
        Merge.partsOf(plain).forEach(
                (name, part) -> collect(part, Merge.below(path, name), leaves));
        if (plain instanceof Number number) {
            leaves.add(new Leaf(path, number.doubleValue()));
        } else if (plain instanceof String || plain instanceof Boolean) {
            Matcher time = TIME.matcher(plain.toString());
            leaves.add(new Leaf(path, time.matches() ? time.group(1) + time.group(2) : plain));
        }
    }
}
