# SPDX-License-Identifier: MIT
"""Steps, clients and judges make themselves known here, by their functions' names."""
from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from random import Random

from world import World

Action = Callable[[World, Random], None]
Client = Callable[[World, Random], Iterator[None]]
Condition = Callable[[World], object]


@dataclass
class Step:
    run: Action
    cards: int
    conditions: tuple[Condition, ...]
    before_upgrade: bool

    def is_possible(self, w: World) -> bool:
        suits_version = self.before_upgrade or w.is_upgraded()
        return suits_version and all(holds(w) for holds in self.conditions)


STEPS: dict[str, Step] = {}
CLIENTS: dict[str, Client] = {}
JUDGES: dict[str, Action] = {}


def step(
    *conditions: Condition, cards: int = 1, before_upgrade: bool = False
) -> Callable[[Action], Action]:
    """A step has so many cards in the deck, and is played if all conditions hold."""

    def add(run: Action) -> Action:
        STEPS[run.__name__] = Step(run, cards, conditions, before_upgrade)
        return run

    return add


def client(run: Client) -> Client:
    """Runs in a thread during each step, and yields after each operation."""
    CLIENTS[run.__name__] = run
    return run


def judge(run: Action) -> Action:
    """Runs after each step, while the clients rest, in the order of definition."""
    JUDGES[run.__name__] = run
    return run


def all_well(w: World) -> bool:
    return w.trouble is None


def can_spare_one(w: World) -> bool:
    return w.trouble is None and len(w.servers) >= 3
