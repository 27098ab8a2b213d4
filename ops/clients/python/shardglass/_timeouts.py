"""How long a client waits for a node, and how often it may add to a node's load. Times are of time.monotonic()."""

from __future__ import annotations

import math
import time

MARGIN = 2  # a timeout as a multiple of the longest recent delay
HALF_LIFE_SECONDS = 10
RESERVE = 10  # the retries that a client can save up
CALLS_PER_RETRY = 10


class LearnedTimeout:
    """Short while a node is calm, and follows its longest recent delay, as server/base/learned-timeout.ts does."""

    def __init__(self, least: float) -> None:
        self.least = least
        self.peak = self.peak_at = self.before_incident = 0.0
        self.incident_at = -math.inf

    def seconds(self) -> float:
        learned = MARGIN * self.peak * math.pow(2, (self.peak_at - time.monotonic()) / HALF_LIFE_SECONDS)
        return max(self.least, learned)

    def on_waited(self, since: float) -> None:
        """Waits that overlap are one incident, which at most doubles the timeout."""
        now, before = time.monotonic(), self.seconds()
        if MARGIN * (now - since) > before and since >= self.incident_at:
            self.incident_at, self.before_incident = now, before
        counted = min(now - since, self.before_incident)
        if MARGIN * counted > before:
            self.peak_at, self.peak = now, counted


class RetryBudget:
    """Calls earn retries, and so does time, or a lone call could be left without any. A lost update is harmless."""

    def __init__(self) -> None:
        self.balance: float = RESERVE
        self.earned_at = time.monotonic()

    def earn(self, retries: float) -> None:
        now = time.monotonic()
        self.balance = min(RESERVE, self.balance + retries + RESERVE * (now - self.earned_at) / HALF_LIFE_SECONDS)
        self.earned_at = now

    def spend(self) -> bool:
        self.earn(0)
        if self.balance < 1:
            return False
        self.balance -= 1
        return True


budget = RetryBudget()
