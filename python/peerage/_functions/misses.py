"""Samples the runs of a function, and reports one that keeps running although it is cached."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence

from .. import greenlets
from .._diagnosis import inquiry
from .._diagnosis.rows import Sampled, Subject, subject_of
from .._diagnosis.samples import SAMPLE_EVERY, SAMPLES, Samples
from .._native import Error
from .._row_keys import has_row
from .._values.variants import Churn
from ..call_keys import Call
from ..node import Node
from ..usage import Usage

UNHIT_RUNS = 1024       # runs in the whole fleet without a single hit, after which a function is reported
WITHOUT_VERDICT = ("If an argument differs for each call but does not change the result, name it in ignore=. "
                   "Otherwise check vary= and ttl=")


class Misses:
    """Watches the runs of one function in this process. `parameters` are those in its keys, in their order there."""

    def __init__(self, node: Node, usage: Usage, parameters: Sequence[str]) -> None:
        self._node, self._usage, self._samples = node, usage, Samples(parameters)
        self._runs, self._sample_at = 0, 1
        self._is_hit_elsewhere = False
        self.churn: Churn | None = None     # made at the first record that has attributes beside its fields
        usage.describe_samples = self._describe_samples

    def _describe_samples(self) -> Sampled | None:
        return self._samples.describe(self._usage.totals().hits, self._runs)

    def note(self, call: Call, *, was_missed: bool) -> None:
        """Note a call that was no local hit. `was_missed`: the function ran because no result was there."""
        has_digest = call.variant.has_digest
        if has_digest and self.churn is None:
            self.churn = Churn()
        if not was_missed:
            return
        self._runs += 1
        if has_digest:
            self._check_churn(call)
        if self._runs >= self._sample_at:
            self.sample(call.text)

    def count_run(self) -> bool:
        """Count a run of a function of a list, and return whether it should be sampled."""
        self._runs += 1
        return self._runs >= self._sample_at

    def sample(self, key_text: bytes) -> None:
        """Remember the arguments of the latest run, and look now and then whether anybody hits the function."""
        runs = self._runs
        self._sample_at = runs + 1 if runs < SAMPLES else runs + SAMPLE_EVERY - runs % SAMPLE_EVERY
        if self._samples.wants_hits:
            self._samples.mark(self._usage.totals().hits, runs)
        self._samples.add(key_text)
        is_due = runs > SAMPLES or not runs % SAMPLE_EVERY
        if is_due and not (self._is_hit_elsewhere or self._usage.is_reported or self._usage.totals().hits):
            self._check_unhit()

    def _check_churn(self, call: Call) -> None:
        """Report a function whose records or rows keep differing in something that is not among their fields."""
        usage, churn = self._usage, self.churn
        if not usage.is_reported and churn and churn.is_too_many(call.text) and usage.totals().hits < self._runs:
            usage.report(
                f"{usage.label}() keeps running for the same row, because a column or attribute keeps changing. "
                "If the result does not depend on that, pass the row's id, or give its class a __cache_key__()"
                if has_row(call.text)
                else f"{usage.label}() keeps running for records with equal fields, because their other attributes "
                "differ. If that is a timestamp, a random id, a counter or a client's cookie, give their class a "
                "__cache_key__()"
            )

    def _check_unhit(self) -> None:
        """Ask the fleet, once it would have UNHIT_RUNS if all workers ran the function as often as this one."""
        with contextlib.suppress(Error, RuntimeError):      # the node has closed, or no thread can be started
            workers = len(self._node.native.members())
            if workers <= 1 and self._runs >= UNHIT_RUNS:
                self._report_unhit()
            elif self._runs * workers >= UNHIT_RUNS:        # the caller must not wait for the others' answers
                greenlets.start_thread("verdict", self._report_unhit)

    def _report_unhit(self) -> None:
        """Log the fleet's verdict if no worker has had a hit."""
        usage, subject = self._usage, Subject.of(self._usage.tally)
        with contextlib.suppress(Error):
            for row in inquiry.ask_fleet(self._node, subject.name, has_greenlets=False):
                if subject_of(row) != subject:
                    continue
                self._is_hit_elsewhere = row["hits"] > 0
                if not (row["hits"] or usage.is_reported) and max(row["runs"], self._runs) >= UNHIT_RUNS:
                    cure = row["says"].replace("`", "").removesuffix(".") or WITHOUT_VERDICT
                    usage.report(f"{usage.label}() has run {UNHIT_RUNS:,} times without a hit. {cure}")
