# SPDX-License-Identifier: MIT
"""Finds the partition of a key: XXH3-64 with the table's seed, then jump hash.

The same as kvs/hashing.h, but only for keys of up to 240 bytes. Longer keys are rare,
and any storage server forwards their requests."""

from __future__ import annotations

import struct
from functools import lru_cache
from typing import Optional

KEY_MAX = 240

_WORD = (1 << 64) - 1
# The first bytes of XXH3's constant "secret".
_SECRET = bytes.fromhex(
    "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f"
    "cb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c"
    "3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8"
    "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364"
    "eac5ac8334d3ebc3"
)
_SECRET_FOR_3, _SECRET_FOR_8 = 0x87275A9B, 0xC73AB174C5ECD5A2  # folded, by size of key

_read_half = struct.Struct("<I").unpack_from
_read_word = struct.Struct("<Q").unpack_from
_read_pair = struct.Struct("<QQ").unpack_from


def _fold(a: int, b: int) -> int:
    product = a * b
    return (product ^ product >> 64) & _WORD


def _avalanche(h: int) -> int:
    h = (h ^ h >> 37) * 0x165667919E3779F9 & _WORD
    return h ^ h >> 32


def _mix(data: bytes, at: int, secret: int, seed: int) -> int:
    low, high = _read_pair(data, at)
    first, second = _read_pair(_SECRET, secret)
    return _fold(low ^ (first + seed & _WORD), high ^ (second - seed & _WORD))


def _hash_long(key: bytes, seed: int) -> int:
    """Hashes 17 bytes or more."""
    size = len(key)
    total = size * 0x9E3779B185EBCA87
    if size <= 128:
        for i in range((size - 1) // 32 + 1):
            total += _mix(key, 16 * i, 32 * i, seed)
            total += _mix(key, size - 16 * (i + 1), 32 * i + 16, seed)
        return _avalanche(total & _WORD)
    total += sum(_mix(key, 16 * i, 16 * i, seed) for i in range(8))
    total = _avalanche(total & _WORD)
    total += sum(
        _mix(key, 16 * i, 16 * (i - 8) + 3, seed) for i in range(8, size // 16)
    )
    return _avalanche(total + _mix(key, size - 16, 119, seed) & _WORD)


def hash64(key: bytes, seed: int) -> int:
    """XXH3-64 of 1 to KEY_MAX bytes."""
    size = len(key)
    if size > 16:
        return _hash_long(key, seed)
    if size > 8:
        low = _read_word(key)[0] ^ (0x6782737BEA4239B9 + seed & _WORD)
        high = _read_word(key, size - 8)[0] ^ (0xAF56BC3B0996523A - seed & _WORD)
        swapped = int.from_bytes(low.to_bytes(8, "little"), "big")
        return _avalanche(size + swapped + high + _fold(low, high) & _WORD)
    if size > 3:
        seed ^= int.from_bytes((seed & 0xFFFFFFFF).to_bytes(4, "little"), "big") << 32
        h: int = _read_half(key, size - 4)[0] + (_read_half(key)[0] << 32)
        h ^= _SECRET_FOR_8 - seed & _WORD
        h ^= (h << 49 | h >> 15) & _WORD ^ (h << 24 | h >> 40) & _WORD
        h = h * 0x9FB21C651E98DF25 & _WORD
        h = (h ^ (h >> 35) + size) * 0x9FB21C651E98DF25 & _WORD
        return h ^ h >> 28
    h = key[0] << 16 | key[size >> 1] << 24 | key[-1] | size << 8
    h ^= _SECRET_FOR_3 + seed & _WORD
    h = (h ^ h >> 33) * 0xC2B2AE3D27D4EB4F & _WORD
    h = (h ^ h >> 29) * 0x165667B19E3779F9 & _WORD
    return h ^ h >> 32


def jump(number: int, count: int) -> int:
    """Returns the bucket of a hash, out of `count` (Lamping and Veach, 2014)."""
    found = -1
    following = 0
    while following < count:
        found = following
        number = number * 2862933555777941757 + 1 & _WORD
        following = int((found + 1) * ((1 << 31) / ((number >> 33) + 1)))
    return found


def bucket(key: bytes, seed: int, count: int, each: int) -> int:
    """Returns the partition of a key, if each of `count` was split into `each`."""
    root = jump(hash64(key, seed), count)
    if each == 1:
        return root
    return root * each + ((hash64(key, seed + 1 & _WORD) >> 32) * each >> 32)


@lru_cache(4096)  # each call needs it at least twice
def partition(key: bytes, seed: int, count: int, each: int = 1) -> Optional[int]:
    """Like `bucket`, but returns None if only servers can tell."""
    return bucket(key, seed, count, each) if len(key) <= KEY_MAX else None
