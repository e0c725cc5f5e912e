# SPDX-License-Identifier: MIT
"""Random JSON documents, and the forms in which modules save them."""
import json
import struct

LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
TEXTS = ["", "a", "1", "null", 'q"\\/', "\0\n\x1f", "é€😀", "\n€" * 1500]
SCALARS = [None, True, False, 0, 23, 24, -1, -257, 70000, 2**53 + 1, 2**63 - 1, -2**63, 0.1, 2.0, -1.5, 100000.5, 2**-24, 1e300, 0.1 + 0.2, *TEXTS]


def document(chance, depth=3):
    kind, count = chance.randrange(3) if depth else 0, chance.randrange(5)
    if kind == 0:
        return chance.choice(SCALARS)
    values = [document(chance, depth - 1) for _ in range(count)]
    return values if kind == 1 else dict(zip(chance.sample(TEXTS, count), values))


def text(value):
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()


def length(n):
    return bytes([n]) if n < 64 else b"\x81" + (n % 2**64).to_bytes(8, "big")


def number(n):
    return b"\2" + length(n % 2**64)


def string(data):
    return b"\5" + length(len(data)) + data


def nodes(v):
    if isinstance(v, dict):
        return number(32) + number(len(v)) + b"".join(number(128) + string(k.encode()) + nodes(x) for k, x in v.items())
    if isinstance(v, list):
        return number(64) + number(len(v)) + b"".join(map(nodes, v))
    if isinstance(v, (bool, str)):
        return number(2) + string(v.encode()) if isinstance(v, str) else number(16) + string(b"%d" % v)
    if isinstance(v, float):
        return number(4) + b"\4" + struct.pack("<d", v)
    return number(1) if v is None else number(8) + number(v)


def head(major, n):
    log = next(i for i in range(4) if n < 256 ** 2**i)
    return bytes([major << 5 | n]) if n < 24 else bytes([major << 5 | 24 + log]) + n.to_bytes(2**log, "big")


def cbor(v):
    if isinstance(v, dict):
        return head(5, len(v)) + b"".join(cbor(k) + cbor(x) for k, x in v.items())
    if isinstance(v, list):
        return head(4, len(v)) + b"".join(map(cbor, v))
    if isinstance(v, str):
        return head(3, len(v.encode())) + v.encode()
    if isinstance(v, float):
        return next(bytes([first]) + struct.pack(form, v) for first, form, most in ((249, ">e", 6e4), (250, ">f", 3e38), (251, ">d", abs(v)))
                    if abs(v) <= most and struct.unpack(form, struct.pack(form, v))[0] == v)
    if v is None or isinstance(v, bool):
        return head(7, 22 if v is None else 20 + v)
    return head(0, v) if v >= 0 else head(1, ~v)


def module(version, data, name="ReJSON-RL"):
    return length(sum(LETTERS.index(c) << 58 - 6 * i for i, c in enumerate(name)) | version) + data + b"\0"


def forms(v):
    return [module(0, nodes(v)), module(2, string(text(v)) + number(1) + string(b"index") + string(b"key")), module(3, string(text(v))),
            module(4, string(cbor(v)))]


def typed_arrays():
    """Pairs of a document and its form."""
    rows = [(84, "e", [0.3, -3.14, 65504.0, 6e-8, 0.0]), (85, "f", [0.3, -1e30, 0.12345679]), (86, "d", [0.1 + 0.2]), (64, "B", [])]
    for unsigned, form in zip((64, 69, 70, 71), "BHIQ"):
        end = 256 ** struct.calcsize(form)
        rows += [(unsigned, form, [0, end - 1]), (unsigned + 8, form.lower(), [-end // 2, -1, end // 2 - 1])]
    packed = [(tag, struct.pack(f"<{len(v)}{form}", *v), v) for tag, form, v in rows] + [(65536, b"\x9a\x3e\x80\xbf", [0.3, -1.0])]
    return [(v, module(4, string(head(6, tag) + head(2, len(data)) + data))) for tag, data, v in packed]


def file(values, deadline):
    """With data of a module before and after the keys, and without a checksum."""
    own = b"\xf7" + module(2, number(1) + string(b"schema") + b"\3" + bytes(4), "ft_index0")
    keys = b"".join(b"\xfc" + struct.pack("<Q", deadline) + b"\7" + length(len(k)) + k + v for k, v in values.items())
    return b"REDIS0009" + own + keys + own + b"\xff" + bytes(8)


def shifted(crc):
    for _ in range(8):
        crc = crc >> 1 ^ (0x95AC9329AC4BC9B5 if crc & 1 else 0)
    return crc


CRCS = [shifted(byte) for byte in range(256)]


def payload(value):
    data, crc = b"\7" + value + b"\x09\0", 0
    for byte in data:
        crc = CRCS[(crc ^ byte) & 255] ^ crc >> 8
    return data + struct.pack("<Q", crc)
