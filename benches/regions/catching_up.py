"""How fast a restarted learner gets what it has missed, beside plain TCP and etcd. The runs alternate."""

import argparse
from collections import defaultdict
from contextlib import closing
from pathlib import Path
from statistics import median

import continents
import network
from adapter import expect
from continents import FAR
from pair import Pair, write_keys
from transfer import Meter, Transfer

# Meridian makes its first snapshot after 64 MiB of log, so this one has nearly all writes.
_SNAPSHOT_WRITES, _SNAPSHOT_VALUE_BYTES = 2_120, 32_000
_NEAR, _TLS, _PLAIN = "Meridian with TLS, no distance", "Meridian with TLS", "Meridian without TLS"
_ETCD, _TCP = "etcd with TLS", "plain TCP"


def _command(name: str, keys: Path, options: argparse.Namespace, by_snapshot: bool) -> list[str]:
    """How much of its log a voter keeps decides what its learner gets."""
    if name == _ETCD:
        entries = 100 if by_snapshot else options.entries + 1_000
        return [str(options.etcd.resolve()), f"--snapshot-catchup-entries={entries}"]
    kept = [f"--wal-segment-bytes={2 << 20}"] if by_snapshot else []
    return [str(options.program.resolve()), "server", f"--encryption-key-file={keys}/encryption.key", *kept]


def measure(folder: Path, options: argparse.Namespace, by_snapshot: bool) -> None:
    writes, size = (_SNAPSHOT_WRITES, _SNAPSHOT_VALUE_BYTES) if by_snapshot else (options.entries, options.value_bytes)
    print(f"{writes} values of {size} bytes; medians of {options.runs} runs")
    keys = folder / "keys"
    write_keys(options.program.resolve(), keys)

    def catch_up(name: str, place: Path, meter: Meter) -> Transfer:
        command = _command(name, keys, options, by_snapshot)
        with closing(Pair(command, place, None if name == _PLAIN else keys)) as pair:
            network.set_links(FAR, network.Link())
            pair.fall_behind(writes, size)
            if by_snapshot:
                pair.wait_for_purge()
            if name != _NEAR:
                network.set_links(FAR, continents.far_link(options))

            transfer = meter.measure(pair.start_learner, pair.has_caught_up)
            expect(pair.has_snapshot(), by_snapshot, f"{name}: whether the learner got a snapshot")
            return transfer

    results: dict[str, list[Transfer]] = defaultdict(list)
    with closing(Meter()) as meter:
        for run in range(options.runs):
            for number, name in enumerate((_NEAR, _TLS, _PLAIN, _ETCD)):
                results[name].append(catch_up(name, folder / f"{run}-{number}", meter))
            # The least that Meridian has needed, so that sending data twice is not counted as speed.
            needed = min(one.carried_bytes for name in (_NEAR, _TLS, _PLAIN) for one in results[name])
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
