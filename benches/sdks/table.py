"""The results as Markdown. Rates and times are medians; failures are summed, and connections are the maximum."""

import math
import statistics
from collections.abc import Callable
from functools import partial

from drivers import CLIENTS
from measurements import AT_ONCE, PAUSE_SECONDS, Dose, Sample

Pair = tuple[list[Sample], list[Sample]]
"""The runs of an SDK, and those of etcd's client."""


def _median(figure: str, samples: list[Sample]) -> float:
    return float(statistics.median(getattr(sample, figure) for sample in samples))


def _rates(figure: str, pair: Pair) -> str:
    ours, theirs = (_median(figure, samples) for samples in pair)
    return f"{ours:,.0f} / {theirs:,.0f}" + (f" = **{ours / theirs:.2f}**" if theirs else "")


def _catch_up(samples: list[Sample], dose: Dose) -> str:
    seconds = _median("catch_up_seconds", samples)
    return f"over {dose.seconds_after_pause:g} s" if math.isinf(seconds) else f"{seconds:.1f} s"


def _both(show: Callable[[list[Sample]], object]) -> Callable[[Pair], str]:
    return lambda pair: " / ".join(str(show(samples)) for samples in pair)


def _total(figure: str) -> Callable[[Pair], str]:
    return _both(lambda samples: f"{sum(getattr(sample, figure) for sample in samples):,}")


def markdown(results: dict[str, Pair], dose: Dose) -> str:
    rows: dict[str, Callable[[Pair], str]] = {
        f"gets per second, {AT_ONCE} at a time": lambda pair: _rates("gets_per_second", pair),
        f"puts per second, {AT_ONCE} at a time": lambda pair: _rates("puts_per_second", pair),
        "- failed calls": _total("loops_failed"),
        "- client's processor time for a get": _both(lambda runs: f"{_median('processor_us_per_get', runs):,.0f} µs"),
        f"{dose.burst:,} gets at once": _both(lambda runs: f"{_median('burst_seconds', runs):.1f} s"),
        "- failed gets": _total("burst_failed"),
        "- connections to one member": _both(lambda runs: max(run.burst_connections for run in runs)),
    }
    if dose.has_pause:
        rows |= {
            f"catch-up after the leader pauses for {PAUSE_SECONDS:g} s, at half capacity": _both(
                partial(_catch_up, dose=dose)
            ),
            "- failed gets around the pause": _total("pause_failed"),
            "- the SDK keeps its lock": lambda pair: f"{sum(run.is_lock_kept for run in pair[0])} of {dose.runs} runs",
        }

    lines = [["SDK / etcd's client", *(f"{name.capitalize()} / {CLIENTS[name]}" for name in results)]]
    lines.append(["---"] * len(lines[0]))
    lines += [[title, *map(show, results.values())] for title, show in rows.items()]
    return "\n".join(f"| {' | '.join(cells)} |" for cells in lines)
