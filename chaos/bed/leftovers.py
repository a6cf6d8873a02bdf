"""What the earlier program leaves to an upgrade: a stopped flag, a label, schedules, a rollout, and a rotation.

The checks ask the readers: programs with an SDK, requests to each member, and PostgreSQL.
"""

import json
import threading
import time
from collections import Counter
from functools import partial
from typing import Any

import readers
from adapter import Adapter, ensure, eventually, expect
from continents import Continents
from database import TARGET, Database
from hosts import Host

_INSTANCES = ["web-1", "web-2", "web-3", "web-4"]
_FLAG = "/flags/shop/prod/ofrep/v1/evaluate/flags/express"
_MENU = "/v1/config/shop/menu?environment=prod"
_USER = {"targetingKey": "ann"}
_ASK_INTERVAL_SECONDS = 0.5
_SECRET = "shop/orders@prod"
_IN_USE = """
meridian flag create shop express --default on
meridian config set shop/menu /dishes 1 --env prod
meridian config set shop/database /url '${secret:shop/orders}' --env prod
meridian config set shop/hours /usual true --env prod
meridian label set launch
"""
# A pass over the members takes longer than the interval of the first three.
_SCHEDULE_SECONDS = {"first": 40, "second": 70, "third": 100, "tomorrow": 86_400}
# A step for each pass over the members, and the bake for the last one. The first percentage is less than one instance.
_STEPS = "--step 1%:30s:resume --step 50%:30s:resume --step 90%:30s:resume --bake 30s"
# A new leader waits for up to 90 seconds before it continues a rollout.
_STEP_SECONDS = 150


def _start_instances(site: Continents, database: Database) -> dict[str, Adapter]:
    """Programs that follow the flag, the documents of the rollout and the schedules, and the rotated secret."""
    site.operate(f"meridian secret put {_SECRET}", database.first_url)
    site.shell_at(site.voters[0], _IN_USE)
    instances = {name: readers.start_program(site, name) for name in _INSTANCES}
    for program in instances.values():
        for document in ("menu", "database", "hours"):
            program.do("open", id=document, application="shop", document=document, environment="prod", type="any")
    return instances


class StoppedFlag:
    """Asks all readers again and again. A member that is being replaced may fail to answer."""

    def __init__(self, site: Continents) -> None:
        self._site = site
        # A program of its own, because an adapter serves one thread.
        self._program = readers.start_program(site, "flag-reader")
        self._wait_until_all_say(True)
        site.operate("meridian flag off shop/express --env prod")
        self._wait_until_all_say(False)

        self._answers: Counter[tuple[str, bool]] = Counter()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _ask(self) -> dict[str, bool]:
        """Whether the flag is on, for each reader that answers."""
        flags = self._program.do("all_flags", application="shop", environment="prod", contexts=[_USER])
        found = {"the SDK": flags["results"][0].get("express") is True}
        for host in self._site.hosts:
            response = readers.ask(self._site, host, _FLAG, {"context": _USER})
            if response.status == 200:
                found[host.name] = json.loads(response.text).get("value") is True
        return found

    def _wait_until_all_say(self, is_on: bool) -> None:
        expected = [is_on] * (len(self._site.hosts) + 1)
        what = f"the flag is {'on' if is_on else 'off'} for all readers"
        eventually(30, what, lambda: list(self._ask().values()) == expected)

    def _run(self) -> None:
        while not self._stopped.wait(_ASK_INTERVAL_SECONDS):
            self._answers.update(self._ask().items())

    def check(self) -> None:
        answers, self._answers = self._answers, Counter()
        ensure(self._thread.is_alive(), "the readers of the flag are not asked any more")
        expect([reader for reader, is_on in list(answers) if is_on], [], "the readers that got the stopped flag")
        expect(len(answers), len(self._site.hosts) + 1, "the number of readers that have answered for the flag")

    def finish(self) -> None:
        """The new program lifts the stop of the earlier one."""
        self._stopped.set()
        self._thread.join()
        self._wait_until_all_say(False)
        self._site.operate("meridian flag on shop/express --env prod")
        self._wait_until_all_say(True)


class PinnedService:
    """It reads the label from before the kill switch and the rollout, at each member."""

    def __init__(self, site: Continents) -> None:
        self._site = site
        self.check(has_feature=False)

    def _read(self, host: Host) -> tuple[object, object]:
        documents = []
        for name in ("menu", "flags"):
            response = readers.ask(self._site, host, f"/spring/shop/prod/launch/{name}.json")
            documents.append(json.loads(response.text) if response.status == 200 else {})
        menu, flags = documents
        return menu.get("dishes"), flags.get("flags", {}).get("express", {}).get("enabled", True)

    def _gets(self, host: Host, has_feature: bool) -> bool:
        return self._read(host) == (1, has_feature)

    def check(self, has_feature: bool) -> None:
        for host in self._site.hosts:
            what = f"{host.name} serves the pinned menu, and the flag {'on' if has_feature else 'off'}"
            eventually(30, what, partial(self._gets, host, has_feature))


class Schedules:
    """Three changes become due while members are replaced, and one long after the upgrade."""

    def __init__(self, site: Continents, program: Adapter) -> None:
        self._site, self._program = site, program
        self._earliest = {}
        for name, seconds in _SCHEDULE_SECONDS.items():
            # The command may round its time down to a second.
            self._earliest[name] = time.monotonic() + seconds - 1
            site.operate(
                f"meridian config set shop/hours /{name} true --env prod --propose={name} --not-before {seconds}s"
            )

    def finish(self) -> None:
        due = dict.fromkeys(("usual", "first", "second", "third"), True)
        eventually(120, "the program has the changes that were due", lambda: self._program.value("hours") == due)
        for event in self._program.find("changed", id="hours"):
            early = [name for name in event["value"] if event["at"] < self._earliest.get(name, 0)]
            expect(early, [], "the scheduled changes that came too early")

        listed = self._site.operate("meridian change list -o simple")
        expect([name for name in _SCHEDULE_SECONDS if name in listed], ["tomorrow"], "the pending changes")


class RunningRollout:
    """It waits for a person only at the gates of its plan."""

    def __init__(self, site: Continents, instances: dict[str, Adapter]) -> None:
        self._site, self._instances = site, instances
        site.operate("meridian config set shop/menu /dishes 2 --env prod --propose=sale")
        site.shell_at(site.voters[0], f"meridian rollout start sale {_STEPS}")
        eventually(60, "an instance has the values of the rollout", self._selected)

    def _selected(self) -> list[str]:
        return [name for name, program in self._instances.items() if program.value("menu") == {"dishes": 2}]

    def _has_committed(self, dishes: int) -> bool:
        responses = [readers.ask(self._site, host, _MENU) for host in self._site.hosts]
        return all(f'"dishes":{dishes}}}' in "".join(response.text.split()) for response in responses)

    def _wait(self) -> Any:
        """The rollout, as soon as it is not running any more. A gate waits for the reports of a restarted member."""

        def halted() -> Any:
            rollout = json.loads(self._site.operate("sleep 1; meridian rollout show sale -o json"))
            lacks_reports = rollout["reason"] == "confirmation" and rollout["waits_for"]
            return rollout if rollout["status"] != "running" and not lacks_reports else None

        return eventually(_STEP_SECONDS, "the step of the rollout ends", halted)

    def pass_gate(self, step: int) -> None:
        rollout = self._wait()
        found = (rollout["step"], rollout["status"], rollout["reason"])
        expect(found, (step, "paused", "confirmation"), f"the rollout ({rollout['explanation']})")
        selected = self._selected()
        expect(len(selected), rollout["instances"]["selected"], f"the number of programs with new values, {selected}")
        ensure(step > 1 or len(selected) == 1, f"the first step has reached {selected}")
        eventually(30, "other readers get the committed values", lambda: self._has_committed(1))
        self._site.operate("meridian rollout resume sale")

    def finish(self) -> None:
        rollout = self._wait()
        expect(rollout["status"], "completed", f"the rollout ({rollout['explanation']})")
        eventually(30, "all members serve the values of the rollout", lambda: self._has_committed(2))
        for name, program in self._instances.items():
            seen = [event["value"] for event in program.find("changed", id="menu")]
            expect(seen, [{"dishes": 2}], f"the changes that {name} has seen of the rollout")


class RotationInGrace:
    """Its grace period is longer than any upgrade, and is shortened at the end."""

    def __init__(self, site: Continents, instances: dict[str, Adapter], database: Database) -> None:
        self._site, self._instances, self._database = site, instances, database
        # The second role can log in, which programs after version 0.3.0 want to have confirmed.
        confirmation = "--take-over" if "--take-over" in site.shell("meridian rotation set --help") else ""
        self._set(f"--grace 1d {confirmation}")
        self._old = database.first_url
        self._new = self._rotate(self._old)
        self.check()

    def _set(self, options: str) -> None:
        self._site.operate(f"meridian rotation set {_SECRET} --target {TARGET} {options}")

    def _show(self) -> tuple[str, object]:
        rotation = json.loads(self._site.operate(f"meridian rotation show {_SECRET} -o json"))
        return rotation["phase"], rotation["problem"]

    def _urls(self) -> set[str]:
        return {program.value("database")["url"] for program in self._instances.values()}

    def _rotate(self, old: str) -> str:
        self._site.shell_at(self._site.voters[0], f"meridian rotation run {_SECRET} --wait 2m")
        eventually(30, "all programs have the rotated value", lambda: old not in self._urls())
        return self._urls().pop()

    def check(self) -> None:
        expect(self._show()[0], "grace", "the phase of the rotation")
        expect(self._urls(), {self._new}, "the logins of the programs")
        ensure(self._database.accepts(self._new), "the current password is refused")
        ensure(self._database.accepts(self._old), "the old password has ended before its grace period")

    def finish(self) -> None:
        """The old password ends, and the next rotation returns to its role."""
        self._set("--grace 5s")
        self._wait_for_end(self._old, self._new)
        self._wait_for_end(self._new, self._rotate(self._new))

    def _wait_for_end(self, old: str, new: str) -> None:
        eventually(60, "the rotation ends without a problem", lambda: self._show() == ("idle", None))
        expect(self._urls(), {new}, "the logins of the programs")
        ensure(self._database.accepts(new), "the current password is refused")
        ensure(not self._database.accepts(old), "the old password works after its grace period")


class Leftovers:
    def __init__(self, site: Continents, database: Database) -> None:
        instances = _start_instances(site, database)
        self._flag = StoppedFlag(site)
        self._pinned = PinnedService(site)
        self._rotation = RotationInGrace(site, instances, database)
        self._rollout = RunningRollout(site, instances)
        self._schedules = Schedules(site, instances[_INSTANCES[0]])

    def check(self, step: int) -> None:
        """After a pass over the members, in which this step of the rollout has run."""
        self._rollout.pass_gate(step)
        self._flag.check()
        self._pinned.check(has_feature=False)
        self._rotation.check()

    def finish(self) -> None:
        """After the end of the upgrade."""
        self._rollout.finish()
        self._rotation.check()
        self._rotation.finish()
        self._schedules.finish()
        self._flag.check()
        self._pinned.check(has_feature=False)
        self._flag.finish()
        self._pinned.check(has_feature=True)
