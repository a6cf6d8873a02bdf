"""Files of a package in memory, and archives that only depend on their content."""

import gzip
import io
import tarfile
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath


@dataclass(frozen=True)
class Entry:
    """A file, or a folder if it has no content. Its group is always 0."""

    content: bytes | None
    mode: int
    owner: int = 0


@dataclass
class Tree:
    """Files by their path."""

    entries: dict[str, Entry] = field(default_factory=dict)

    def add(self, path: str, content: bytes | None, mode: int = 0o644, owner: int = 0) -> None:
        """Adds a file, and the folders above it."""
        for folder in list(PurePosixPath(path).parents)[-2::-1]:
            self.entries.setdefault(str(folder), Entry(None, 0o755))
        self.entries[path] = Entry(content, mode, owner)

    def below(self, folder: str) -> "Tree":
        """The same files in a folder."""
        moved = Tree()
        for path, entry in self.entries.items():
            moved.add(f"{folder}/{path}", entry.content, entry.mode, entry.owner)
        return moved

    def write(self, folder: Path) -> None:
        """Creates the files on the disk."""
        for path, entry in sorted(self.entries.items()):
            target = folder / path
            if entry.content is None:
                target.mkdir(parents=True, exist_ok=True)
            else:
                target.write_bytes(entry.content)
            target.chmod(entry.mode)


def tar(files: Tree, unix_time: int) -> bytes:
    """An archive with sorted names and fixed times."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.USTAR_FORMAT) as archive:
        for path, entry in sorted(files.entries.items()):
            header = tarfile.TarInfo(path)
            header.mtime, header.mode = unix_time, entry.mode
            header.uid = entry.owner
            if entry.content is None:
                header.type = tarfile.DIRTYPE
                archive.addfile(header)
            else:
                header.size = len(entry.content)
                archive.addfile(header, io.BytesIO(entry.content))
    return buffer.getvalue()


def write_tar(file: Path, files: Tree, unix_time: int) -> None:
    """Writes a compressed archive."""
    file.write_bytes(gzip.compress(tar(files, unix_time), compresslevel=6, mtime=0))
