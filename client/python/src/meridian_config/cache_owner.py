"""Which tenant's files of a cache folder belong to a client. The rules are those of all SDKs (``docs/formats.md``).

Files are stored under the tenant that a member has named. So that a program finds them while no member answers, each
writer leaves an empty file as a record of that answer.
"""

import hashlib
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from .cache import CacheError, CacheFile, CacheFolder, Entry
from .cache_claim import DEFAULT_TOKEN, claim_of
from .settings import Settings

_DEFAULT = "default"
_TENANT = re.compile(r"[a-z0-9][a-z0-9._-]{0,62}")
_RECORD = re.compile(r"([0-9a-f]+)-([0-9a-f]+)-([0-9a-f]+)-(.+)")
_IN_DOUBT = (
    "it may belong to another tenant or cluster: name the program's tenant (MERIDIAN_TENANT), "
    "give each cluster its own folder, or start once while a member answers"
)


class _Record(NamedTuple):
    """That a member of a cluster has named a tenant to a client."""

    claim: str
    endpoints: str
    cluster: str
    tenant: str


@dataclass(frozen=True)
class _Owner:
    """What a client knows about the files of a folder."""

    caller: str
    """The hashes of claim and endpoints."""
    tenant: str | None
    """None if it is in doubt."""
    written: str
    """The tenant under which files are written."""
    needs_record: bool
    clusters: set[int]
    """The clusters from which its files can be; empty if unknown."""
    recorded: set[str]
    """The tenants of all records."""
    was_default: bool
    """Whether files of ``default`` can be those that versions up to 0.3 wrote for this client."""

    @property
    def private(self) -> str:
        """The name for files of an unknown tenant. No tenant can have it."""
        return f"_{self.caller}"

    def readable(self) -> list[str]:
        """The tenants under which the client's files can be. If both have one, the first is newer."""
        return [self.private, self.tenant] if self.tenant else [self.private]

    def replaced(self) -> list[str]:
        """The tenants of all files that a write or removal makes obsolete."""
        return [*self.readable(), _DEFAULT] if self.was_default else self.readable()


class Tenancy:
    """What the settings of a client and the answers of members say about its tenant."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._first_claim: str | None = None
        self._named: str | None = None
        self._has_changed = False
        self._is_behind_agent = False

    def note(self, headers: Mapping[str, str]) -> None:
        """Reads the headers of an answer."""
        name = headers.get("meridian-tenant", "")
        if _TENANT.fullmatch(name):
            self._named = self._named or name
            self._has_changed |= name != self._named
        elif "meridian-agent" in headers:
            self._is_behind_agent = True

    def owner(self, folder: CacheFolder) -> _Owner:
        claim, option = self._claim(), self._settings.tenant
        claim_hash, endpoints = short_hash(claim), short_hash(",".join(sorted(map(str, self._settings.endpoints))))
        records = [_Record(*found.groups()) for name in folder.records() if (found := _RECORD.fullmatch(name))]
        recorded = {record.tenant for record in records}

        related = [record for record in records if record.claim == claim_hash or record.tenant == option]
        own = [record for record in related if record.endpoints == endpoints]
        # Without a claim, an agent at other endpoints may have selected the tenant.
        has_moved = not own and bool(claim)
        own = related if has_moved else own
        clusters = {int(record.cluster, 16) for record in own} - {0}

        tenant: str | None
        if named := self._named:
            tenant, clusters, is_certain = named, set(), True
        elif own:
            # At the same endpoints, several clusters are the restores of one.
            is_certain = len({record.tenant for record in own}) == 1 and not (has_moved and len(clusters) > 1)
            tenant = own[0].tenant if is_certain else None
        else:
            is_default = claim in ("", DEFAULT_TOKEN) and recorded <= {_DEFAULT}
            tenant, is_certain = option or (_DEFAULT if is_default else None), not self._is_behind_agent

        caller = f"{claim_hash}-{endpoints}"
        written = tenant if is_certain else None
        return _Owner(
            caller=caller,
            tenant=tenant,
            written=written or f"_{caller}",
            needs_record=bool(written and (named or not own)),
            clusters=clusters,
            recorded=recorded,
            was_default=not option and _DEFAULT not in recorded,
        )

    def _claim(self) -> str:
        try:
            claim = claim_of(self._settings)
        except OSError, ValueError:
            # The file is being replaced.
            if self._first_claim is None:
                raise
            claim = self._first_claim
        if self._first_claim is None:
            self._first_claim = claim

        # Values of the earlier tenant can still arrive, or wait to be written.
        if claim != self._first_claim or self._has_changed:
            raise ValueError("the client's tenant or identity has changed: restart the program to use the cache again")
        return claim


class OwnFile:
    """The cache file of a document, for the tenant of a client. Its methods raise `CacheError`."""

    def __init__(self, tenancy: Tenancy, folder: str, place: list[str], state: str = "") -> None:
        self._tenancy = tenancy
        self.folder = folder
        self._folder = CacheFolder(folder)
        self._place = place
        self._state = state
        self.key = self._under("").name
        """The key of the document in states."""

    def of_state(self, state: str) -> "OwnFile":
        """The file of a state in the same folder."""
        return OwnFile(self._tenancy, self.folder, ["$state", "", "", ""], state)

    def state_paths(self) -> list[Path]:
        """The files of the states of all tenants."""
        try:
            return self._folder.state_paths()
        except OSError, ValueError:
            return []

    def states(self) -> list["OwnFile"]:
        """The files that the client can have for these states."""
        return [self.of_state(state) for state in {path.stem.partition("-")[2] for path in self.state_paths()}]

    def read(self) -> Entry | None:
        """The entry, or None if there is none."""
        with self._owner() as owner:
            files = [self._under(tenant) for tenant in owner.readable()]
            file = next((file for file in files if file.exists()), None)
            if file is None:
                doubtful = () if owner.tenant else map(self._under, {*owner.recorded, _DEFAULT})
                if found := next((file for file in doubtful if file.exists()), None):
                    raise found.error(_IN_DOUBT)
                return None

        entry = file.read()
        if entry and entry.cluster and owner.clusters and entry.cluster not in owner.clusters:
            raise file.error("it belongs to another cluster: give each cluster its own folder")
        return entry

    def write(self, entry: Entry, *, has_secrets: bool) -> None:
        """Replaces the file, and returns when it is on the disk."""
        with self._owner() as owner:
            if owner.needs_record:
                self._folder.add_record(f"{owner.caller}-{entry.cluster:x}-{owner.written}")
        self._under(owner.written).write(entry, has_secrets=has_secrets)
        if owner.written != owner.private:
            for tenant in set(owner.replaced()) - {owner.written}:
                self._under(tenant).remove()

    def remove(self) -> None:
        """Removes the file, if there is one."""
        with self._owner() as owner:
            for tenant in owner.replaced():
                self._under(tenant).remove()

    @contextmanager
    def _owner(self) -> Iterator[_Owner]:
        try:
            yield self._tenancy.owner(self._folder)
        except (OSError, ValueError) as error:
            raise CacheError(f"{self.folder}: {error}") from None

    def _under(self, tenant: str) -> CacheFile:
        return CacheFile(self.folder, [tenant, *self._place], self._state)


def short_hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]
