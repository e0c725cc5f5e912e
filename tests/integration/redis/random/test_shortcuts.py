# SPDX-License-Identifier: MIT
"""Code that works on many bytes or digits at a time gives the results of plain code."""
import random


def test_scores_have_their_shortest_digits(database):
    db, rng = database(), random.Random(1)
    scores = [2.0**-n for n in range(1, 12)] + [0.1, 0.01, 0.001, 1 - 2**-53]
    for _ in range(20_000):
        score = rng.choice([-1, 1]) * 10 ** rng.uniform(-3.9, 3)
        scores.append(float(f"{score:.{rng.randint(1, 18)}g}"))
    texts = db.pipeline([["ZINCRBY", "k", score, n] for n, score in enumerate(scores)])
    assert texts == [repr(score).removesuffix(".0").encode() for score in scores]


def test_distant_bits(database, peer):
    rng, commands = random.Random(1), []
    for _ in range(300):
        bit, size = rng.randrange(2), rng.choice([17, 257, 4097, 20_000])
        commands.append(["SET", "k", (b"\0" if bit else b"\xff") * size])
        commands.append(["SETBIT", "k", rng.randrange(8 * size), bit])
        bounds = sorted(rng.sample(range(8 * size), 2))
        commands += [["BITPOS", "k", bit], ["BITPOS", "k", bit, *bounds, "BIT"]]
    assert database().pipeline(commands) == peer.pipeline(commands)


def test_dense_sketches_with_any_registers(database, peer):
    def union(db):
        db.pipeline([["SET", key, header + bodies[key]] for key in bodies])
        return (
            db("PFMERGE", "u", *bodies),
            db("PFMERGE", "u", "a"),
            db("GETRANGE", "u", 16, -1),
        )

    rng, header = random.Random(1), b"HYLL" + bytes(11) + b"\x80"
    bodies = {key: rng.randbytes(12288) for key in "abc"}
    assert union(database()) == union(peer)
