"""The last valid documents on disk, in the format of all clients of Meridian (``docs/formats.md``).

Files are encrypted if the package ``cryptography`` is installed (the extra ``crypto``). Without it, documents with secrets are not
written, and encrypted files cannot be read. In a folder that others can write to, such as a volume of Kubernetes, the files and their
key are in a private subfolder.
"""

import contextlib
import hashlib
import itertools
import json
import os
import platform
import secrets
import stat
import struct
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

_MAGIC = b"MERIDIAN"
_HEAD = struct.Struct(">8sHIIQqqQ")
_PLAIN, _ENCRYPTED, _BINARY = 1, 2, 3
_BODY_BYTES_MAX = 64 << 20
_FILE_BYTES_MAX = _BODY_BYTES_MAX + (128 << 10)
_RECORDS = "tenants"
_counter = itertools.count()
# After this time, an unfinished file is that of a program that was killed.
_UNFINISHED_SECONDS = 60.0
_UNFINISHED_MAX = 1_000
# Distinguishes containers that share a folder: their processes have the same ids.
_HOST = hashlib.sha256(platform.node().encode()).hexdigest()[:8]


class CacheError(Exception):
    """The cache cannot be used. The text has no values."""


@dataclass(frozen=True)
class Entry:
    """The content of a cache file."""

    text: str
    revision: int
    read_revision: int
    cluster: int
    binary: tuple[str, ...] = ()


def _cipher(key: bytes) -> Any:
    try:
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM
    except ImportError:
        return None
    return AESGCM(key)


def can_encrypt() -> bool:
    return _cipher(bytes(32)) is not None


class CacheFolder:
    """The folder of the files, with their key and the records of their owners. Its methods raise `OSError` or `ValueError`."""

    def __init__(self, given: str | os.PathLike[str]) -> None:
        self.given = self.path = Path(given)
        # Imports the cipher now: a fork during an import by another thread leaves the module locked in the child.
        _cipher(bytes(32))

    def choose(self, *, creates: bool) -> None:
        """Chooses the given folder, or the private one in it if others can write to it."""
        if creates:
            self.given.mkdir(mode=0o700, parents=True, exist_ok=True)
        if not _is_open_to_others(self.given.stat()):
            self.path = self.given
            return
        self.path = self.given / f"meridian-{_user()}"
        if creates:
            with contextlib.suppress(FileExistsError):
                self.path.mkdir(mode=0o700)
        found = self.path.lstat()
        if not stat.S_ISDIR(found.st_mode) or found.st_uid != _user() or found.st_mode & 0o022:
            raise ValueError("its folder is a link, or other users own it or can write to it: remove this folder")

    def records(self) -> list[str]:
        try:
            self.choose(creates=False)
            return [path.name for path in (self.path / _RECORDS).iterdir()]
        except FileNotFoundError:
            return []

    def state_paths(self) -> list[Path]:
        self.choose(creates=False)
        return list(self.path.glob("*-*.state"))

    def add_record(self, name: str) -> None:
        self.choose(creates=True)
        records = self.path / _RECORDS
        records.mkdir(mode=0o700, exist_ok=True)
        with contextlib.suppress(FileExistsError):
            _create(records / name, b"")
            _flush_folder(records)

    def _key_places(self) -> list[Path]:
        """Beside the folder, so that a copy of the folder does not contain the key; in it, if that is another file system."""
        if self.path != self.given:
            return [self.path / "cache.key"]
        folder = self.path.resolve()
        is_beside = folder.parent != folder and folder.parent.stat().st_dev == folder.stat().st_dev
        beside = [folder.parent / f"{folder.name}.key"] if is_beside else []
        return [*beside, folder / "cache.key"]

    def key(self) -> bytes | None:
        for place in self._key_places():
            with contextlib.suppress(FileNotFoundError):
                key = place.read_bytes()
                if len(key) != 32:
                    raise ValueError("the key of the cache is damaged")
                return key
        return None

    def create_key(self) -> bytes:
        problem: OSError = FileNotFoundError("no place for the key of the cache")
        for place in self._key_places():
            temporary = place.with_suffix(f".{secrets.token_hex(8)}.new")
            try:
                _create(temporary, secrets.token_bytes(32))
                # A link appears with its whole content, and never replaces the key of another program.
                with contextlib.suppress(FileExistsError):
                    os.link(temporary, place)
                _flush_folder(place.parent)
                return place.read_bytes()
            except OSError as error:
                problem = error
            finally:
                with contextlib.suppress(OSError):
                    temporary.unlink(missing_ok=True)
        raise problem


class CacheFile:
    """The file of a document, or of the state with an id, under the name of one tenant."""

    def __init__(self, folder: str | os.PathLike[str], identity: list[str], state: str = "") -> None:
        self._folder = CacheFolder(folder)
        parts = [part.encode() for part in identity]
        self._identity = b"".join(struct.pack(">I", len(part)) + part for part in parts)
        self.name = hashlib.sha256(self._identity).hexdigest()[:32] + (f"-{state}.state" if state else ".last")

    @property
    def _path(self) -> Path:
        return self._folder.path / self.name

    def exists(self) -> bool:
        """Also true for a file that is ignored because others can write to its folder, so that reading says why."""
        with contextlib.suppress(FileNotFoundError):
            self._folder.choose(creates=False)
        return os.path.lexists(self._path) or os.path.lexists(self._folder.given / self.name)

    def error(self, reason: object) -> CacheError:
        return CacheError(f"{self._path}: {reason}")

    def read(self) -> Entry | None:
        """The entry, or None if there is none. Raises `CacheError` if the file cannot be used."""
        try:
            return self._read()
        except FileNotFoundError:
            if (ignored := self._folder.given / self.name) != self._path and os.path.lexists(ignored):
                raise CacheError(f"{ignored}: other users can write to its folder") from None
            return None
        except (OSError, ValueError, CacheError) as error:
            raise self.error(error) from None

    def _read(self) -> Entry:
        self._folder.choose(creates=False)
        found = self._path.lstat()
        if not stat.S_ISREG(found.st_mode) or _is_open_to_others(found):
            raise CacheError("it is not a regular file, or other users can write to it")
        if found.st_size > _FILE_BYTES_MAX:
            raise CacheError("it is too large for a cache file")
        content = self._path.read_bytes()
        if content[:10] == _MAGIC + struct.pack(">H", _ENCRYPTED):
            content = self._decrypt(content[10:])
        return _decode(content, self._identity)

    def _decrypt(self, sealed: bytes) -> bytes:
        key = self._folder.key()
        if key is None:
            raise CacheError("the key of the cache is missing")
        cipher = _cipher(key)
        if cipher is None:
            raise CacheError("the file is encrypted: install meridian-config[crypto]")
        try:
            opened: bytes = cipher.decrypt(sealed[:12], sealed[12:], self._path.name.encode())
        except Exception:
            raise CacheError("the file is damaged, or encrypted with another key") from None
        return opened

    def write(self, entry: Entry, *, has_secrets: bool) -> None:
        """Replaces the file, and returns when it is on the disk."""
        try:
            self._write(entry, has_secrets)
        except (OSError, ValueError, CacheError) as error:
            raise self.error(error) from None

    def remove(self) -> None:
        """Removes the file, if there is one."""
        try:
            self._folder.choose(creates=False)
            self._path.unlink()
        except FileNotFoundError:
            pass
        except (OSError, ValueError, CacheError) as error:
            raise self.error(error) from None

    def _write(self, entry: Entry, has_secrets: bool) -> None:
        content = _encode(entry, self._identity)
        if len(content) > _FILE_BYTES_MAX:
            raise CacheError("the document is too large for the cache")
        self._folder.choose(creates=True)
        if can_encrypt():
            cipher = _cipher(self._folder.key() or self._folder.create_key())
            nonce = secrets.token_bytes(12)
            sealed = nonce + cipher.encrypt(nonce, content, self._path.name.encode())
            content = _MAGIC + struct.pack(">H", _ENCRYPTED) + sealed
        elif has_secrets:
            raise CacheError("documents with secrets are only cached encrypted: install meridian-config[crypto]")
        temporary = self._write_beside(content)
        try:
            temporary.replace(self._path)
            _flush_folder(self._folder.path)
        finally:
            temporary.unlink(missing_ok=True)

    def _write_beside(self, content: bytes) -> Path:
        """Writes an unfinished file. If its name exists, another copy of this package in the same process may be using it."""
        for _ in range(_UNFINISHED_MAX):
            path = self._path.with_suffix(f".{_HOST}-{os.getpid()}-{next(_counter)}.new")
            try:
                _create(path, content)
                return path
            except FileExistsError:
                with contextlib.suppress(FileNotFoundError):
                    if time.time() - path.stat().st_mtime > _UNFINISHED_SECONDS:
                        path.unlink()
        raise CacheError("the folder has too many unfinished files: remove those with the ending .new")


def _user() -> int:
    return os.geteuid() if hasattr(os, "geteuid") else 0


def _is_open_to_others(found: os.stat_result) -> bool:
    """Whether other users than this one and root can change a file or folder."""
    own = _user()
    # Root can have a reason to use a folder of another user, such as one of the host in a container.
    is_foreign = own != 0 and found.st_uid not in (0, own)
    return is_foreign or bool(found.st_mode & 0o022)


def _create(path: Path, content: bytes) -> None:
    number = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with os.fdopen(number, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
    except OSError:
        path.unlink(missing_ok=True)
        raise


def _flush_folder(path: Path) -> None:
    number = os.open(path, os.O_RDONLY)
    try:
        os.fsync(number)
    finally:
        os.close(number)


def _encode(entry: Entry, identity: bytes) -> bytes:
    body = entry.text.encode()
    version = _BINARY if entry.binary else _PLAIN
    written_ms = int(time.time() * 1_000)
    head = _HEAD.pack(
        _MAGIC, version, len(identity), len(body), entry.cluster, entry.revision, entry.read_revision, written_ms
    )
    content = head + identity + body + (json.dumps(entry.binary).encode() if entry.binary else b"")
    return content + hashlib.sha256(content).digest()


def _decode(content: bytes, identity: bytes) -> Entry:
    if len(content) < _HEAD.size + 32:
        raise CacheError("the file is truncated")
    content, checksum = content[:-32], content[-32:]
    magic, version, identity_len, body_len, cluster, revision, read_revision, _ = _HEAD.unpack_from(content)
    if magic != _MAGIC:
        raise CacheError("it is not a cache file of Meridian")
    if version not in (_PLAIN, _BINARY):
        raise CacheError("it was written by another version of Meridian")
    if hashlib.sha256(content).digest() != checksum:
        raise CacheError("the file is damaged: wrong checksum")
    end = _HEAD.size + identity_len
    if content[_HEAD.size : end] != identity:
        raise CacheError("it belongs to another tenant, document or instance")
    body, rest = content[end : end + body_len], content[end + body_len :]
    binary = tuple(json.loads(rest)) if rest else ()
    # Other clients may have kept line feeds between values.
    return Entry(body.decode().replace("\n", ""), revision, read_revision, cluster, binary)
