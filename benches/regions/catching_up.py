"""How fast an empty learner gets the data of a voter, beside plain TCP and etcd. The runs alternate."""

import argparse
from collections import defaultdict
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import median

import continents
import network
from adapter import expect
from continents import FAR
from pair import Pair, write_keys
from transfer import Meter, Transfer

# Meridian makes its first snapshot after 64 MiB of log, so this one has nearly all writes.
_SNAPSHOT_WRITES, _SNAPSHOT_VALUE_BYTES = 16_500, 4_096
_NEAR, _TLS, _PLAIN = "Meridian with TLS, no distance", "Meridian with TLS", "Meridian without TLS"
_ETCD, _TCP = "etcd with TLS", "plain TCP"


def _pairs(folder: Path, options: argparse.Namespace, by_snapshot: bool) -> dict[str, Pair]:
    keys = folder / "keys"
    write_keys(options.program.resolve(), keys)
    meridian = [str(options.program.resolve()), "server", f"--encryption-key-file={keys}/encryption.key"]
    etcd = [str(options.etcd.resolve())]

    # How much of its log a voter keeps decides what a learner gets.
    if by_snapshot:
        meridian.append(f"--wal-segment-bytes={1 << 20}")
    else:
        etcd.append(f"--snapshot-catchup-entries={2 * options.entries + 1_000}")
    return {
        _TLS: Pair(meridian, folder / "tls", 21510, keys),
        _PLAIN: Pair(meridian, folder / "plain", 21520, None),
        _ETCD: Pair(etcd, folder / "etcd", 21530, keys),
    }


def measure(folder: Path, options: argparse.Namespace, by_snapshot: bool) -> None:
    writes, size = (_SNAPSHOT_WRITES, _SNAPSHOT_VALUE_BYTES) if by_snapshot else (options.entries, options.value_bytes)
    print(f"{writes} values of {size} bytes; medians of {options.runs} runs")
    pairs = _pairs(folder, options, by_snapshot)
    results: dict[str, list[Transfer]] = defaultdict(list)

    with ExitStack() as stack:
        meter = stack.enter_context(closing(Meter()))
        for pair in pairs.values():
            stack.enter_context(closing(pair)).fill(writes, size)

        for _ in range(options.runs):
            for name, pair in ({_NEAR: pairs[_TLS]} | pairs).items():
                network.set_links(FAR, network.Link() if name == _NEAR else continents.far_link(options))
                results[name].append(meter.measure(pair.add_learner, pair.has_caught_up))
                expect(pair.has_snapshot(), by_snapshot, f"{name}: whether the learner got a snapshot")
                pair.remove_learner()
            # The least that Meridian has needed, so that sending data twice is not counted as speed.
            needed = min(run.carried_bytes for name in (_NEAR, _TLS, _PLAIN) for run in results[name])
            results[_TCP].append(meter.plain_tcp(needed))
    _report(results, writes)


def _report(results: dict[str, list[Transfer]], writes: int) -> None:
    seconds = {name: median(run.seconds for run in runs) for name, runs in results.items()}
    print("| | seconds | range | with the start | MB on the link | writes/s | share of plain TCP |")
    print("|---|---|---|---|---|---|---|")
    for name, runs in results.items():
        cells = [
            name,
            f"{seconds[name]:.2f}",
            f"{min(run.seconds for run in runs):.2f} to {max(run.seconds for run in runs):.2f}",
            f"{median(run.total_seconds for run in runs):.2f}",
            f"{median(run.carried_bytes for run in runs) / 1e6:.1f}",
            "" if name == _TCP else f"{writes / seconds[name]:.0f}",
            f"{seconds[_TCP] / seconds[name]:.0%}" if name in (_TLS, _PLAIN) else "",
        ]
        print(f"| {' | '.join(cells)} |")

    speed = {name: time / seconds[_TLS] for name, time in seconds.items()}
    print(f"{speed[_TCP]:.0%} of plain TCP (target: 70%), or {speed[_NEAR]:.0%} of the speed of applying")
    print(f"TLS costs {1 - speed[_PLAIN]:.0%} of the speed (target: at most 20%)")
    print(f"{speed[_ETCD]:.2f} times as fast as etcd (target: above 1)")
