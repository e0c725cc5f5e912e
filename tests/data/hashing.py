#!/usr/bin/python3
# SPDX-License-Identifier: MIT
#
# A second implementation of kvs/hashing.h. Writes its results to hashing.json, with which the unit
# tests compare the library. Run it by hand when an algorithm is added. You can also copy the 40 lines
# to a Python program that needs the partitions of keys. Needs python3-xxhash.
#
#   tests/data/hashing.py > tests/data/hashing.json
import bisect
import json

import xxhash

WORD = (1 << 64) - 1


def hash64(key, seed):
    return xxhash.xxh3_64_intdigest(key, seed)


def jump(number, count):
    bucket, following = -1, 0
    while following < count:
        bucket = following
        number = (number * 2862933555777941757 + 1) & WORD
        following = int((bucket + 1) * (float(1 << 31) / float((number >> 33) + 1)))
    return bucket


def bucket2(key, seed, roots, count):
    each = count // roots
    return jump(hash64(key, seed), roots) * each + ((hash64(key, (seed + 1) & WORD) >> 32) * each >> 32)


def point(name, i, seed, version):
    if version == 1:
        return hash64(name, (seed + 1 + i) & WORD) >> 32
    return hash64(hash64(name, seed).to_bytes(8, "little") + i.to_bytes(8, "little"), seed) >> 32


class Ring:
    def __init__(self, points, seed, servers, version=2):
        self.seed = seed
        self.points = sorted(
            (point(name.encode(), i, seed, version), name.encode())
            for name, weight in servers.items() for i in range(points * weight))

    def owners(self, key, count):
        at, found = bisect.bisect_left(self.points, (hash64(key, self.seed) >> 32, b"")), []
        for i in range(len(self.points)):
            name = self.points[(at + i) % len(self.points)][1].decode()
            if name not in found:
                found.append(name)
        return found[:count]


def main():
    keys = [b"", b"a", b"first", b"o-1042", b"\x00\xff/x", "ключ".encode(), b"k" * 17, b"k" * 129,
            b"k" * 241, b"k" * 1024]
    seeds = [0, 7, 15738318035125761151]
    servers = {"cache-1": 1, "cache-2": 1, "cache-3": 2, "cache-4": 1}
    out = {
        "hash": [{"key_hex": k.hex(), "seed": str(s), "hash": str(hash64(k, s))}
                 for k in keys for s in seeds],
        "jump": [{"hash": str(h), "count": n, "bucket": jump(h, n)}
                 for h in (0, 1, 42, 0xDEAD10CC, 256, hash64(b"first", 7), WORD)
                 for n in (1, 2, 57, 666, 1024, 4096)],
        "buckets": {"algorithm": "jump-xxh3-64", "version": 1, "vectors": [
            {"key_hex": k.hex(), "seed": str(s), "count": n, "bucket": jump(hash64(k, s), n)}
            for k in keys for s in seeds for n in (8, 24, 4096)]},
        "buckets2": {"algorithm": "jump-xxh3-64", "version": 2, "vectors": [
            {"key_hex": k.hex(), "seed": str(s), "roots": r, "count": n, "bucket": bucket2(k, s, r, n)}
            for k in keys for s, r, n in ((7, 1, 3), (seeds[-1], 8, 48), (WORD, 2, 256))]},
        "rings": [{"algorithm": "ring-xxh3-64", "version": version, "points": points, "seed": str(seed),
                   "servers": servers, "vectors": [
                       {"key_hex": k.hex(), "owners": ring.owners(k, 3)} for k in keys]}
                  for version in (1, 2) for points, seed in ((1024, 0), (16, WORD))
                  for ring in (Ring(points, seed, servers, version),)],
    }
    print(json.dumps(out, indent=1))


main()
