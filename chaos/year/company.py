"""A company with its cluster, its programs, and what must be true after each event of its year."""

import time
from pathlib import Path

import balancer
from adapter import Failed, Language, eventually, expect
from growth import GrowingSite
from issuer import CREDENTIAL_SECONDS, Issuer
from programs import ETCD_PASSWORD, Agent, EtcdClient, Program, Service, Spring, Truth, VaultAgent
from traffic import Traffic

_LEASES = 300
_FLAGS = """
meridian flag create shop pay
meridian flag rule shop pay pro --attribute plan=pro --serve on
meridian flag create shop vip
echo ann > vips.txt
meridian flag segment import shop vips --file vips.txt
meridian flag rule shop vip vips --segment vips --serve on
meridian flag create shop beta
meridian flag rule shop beta vips --segment vips --serve on
meridian config set shop/flags /flags/vip/requires '[{"flag": "pay", "variants": ["on"]}]'
"""


class Company:
    def __init__(self, site: GrowingSite, issuer: Issuer, program: Path, tools: Path) -> None:
        self.site, self.issuer, self.program, self._tools = site, issuer, program, tools
        self.truth = Truth()
        self.services: list[Service] = []
        self.programs: list[Program] = []
        self._etcd: EtcdClient | None = None
        self._lost_leases = 0
        site.found(site.hosts[:1])
        site.shell("meridian env create prod; meridian app create shop" + _FLAGS)
        site.shell("meridian access trust set --file -", issuer.trust())
        site.shell("meridian access user create etcd", ETCD_PASSWORD)
        site.shell(f"meridian access bind add etcd root; meridian access bind add '{issuer.subject}' root")
        self.write()
        self.traffic = Traffic(site, issuer)

    def start_services(self, languages: list[Language]) -> None:
        for language in languages:
            self.services.append(Service(language, self.site, self.issuer))
        self.programs += [*self.services, Agent(self.program, self.site, self.issuer)]

    def start_other_clients(self, has_vault_clients: bool) -> None:
        """These lose their leases and logins with members of commit fd9253b3, so they start after the upgrade."""
        self._etcd = EtcdClient(self._tools, self.site, self.site.endpoints, _LEASES)
        self.programs.append(self._etcd)
        if has_vault_clients:
            balancer.start(self.site)
            self.programs += [kind(self._tools, self.site, self.issuer) for kind in (Spring, VaultAgent)]

    def write(self) -> None:
        """Changes everything that programs follow."""
        self.truth.version += 1
        version = self.truth.version
        self.site.operate(
            f"meridian config set shop/limits /version {version}; meridian kv put truth/version {version}"
        )
        self.site.operate("meridian secret put shop/db/password --env prod", f"pw-{version}")

    def switch_payments(self, is_on: bool) -> None:
        self.site.operate(f"meridian flag {'on' if is_on else 'off'} shop pay --everywhere")
        self.truth.is_paying = is_on

    def check(self, may_lose_leases: bool = False) -> None:
        """There is one cluster with all acknowledged writes, and each program has the truth."""
        self.traffic.check()
        self.write()
        for program in self.programs:
            self._wait_for_truth(program)
        registered = {service.key for service in self.services}
        member = self.site.members[0]
        eventually(30, "all services are registered", lambda: self.traffic.keys(member, "services/")[1] == registered)
        if self._etcd is not None:
            lost, self._lost_leases = self._etcd.state()["lost"] - self._lost_leases, self._etcd.state()["lost"]
            expect(0 if may_lose_leases else lost, 0, "the number of lost leases")

    def outlive_credentials(self) -> None:
        """Waits until the youngest program has seen two ends of its credential."""
        # A session lasts five minutes, but it also ends when its password is set.
        for _ in range(2):
            self.site.operate("meridian access user set-password etcd", ETCD_PASSWORD)
            self.check()
        youngest = max(program.started for program in self.programs)
        time.sleep(max(0.0, youngest + 2.5 * CREDENTIAL_SECONDS - time.monotonic()))

    def close(self) -> None:
        self.traffic.close()
        for service in self.services:
            service.adapter.kill()

    def _wait_for_truth(self, program: Program) -> None:
        def has_truth() -> bool:
            time.sleep(0.2)
            return not program.difference(self.truth)

        try:
            eventually(60, f"{program.name} has the truth", has_truth)
        except Failed as failure:
            raise Failed(f"{failure}; it {program.difference(self.truth)}") from None
