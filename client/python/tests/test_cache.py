"""The cache on disk."""

import os
import tempfile
import unittest
from pathlib import Path
from unittest.mock import patch

from meridian_config import cache
from meridian_config.cache import CacheError, CacheFile, Entry

_IDENTITY = ["acme", "checkout", "limits", "prod", "eu", "rack", "7"]
_ENTRY = Entry('{"max":3}', 41, 57, 0x0102030405060708)
# Written by the Rust client: the head and the identity of a file of version 1.
_FROZEN = (
    "4d4552494449414e000100000039000000090102030405060708000000000000002900000000000000390000"
    "0199c82cc0000000000461636d6500000008636865636b6f7574000000066c696d6974730000000470726f64"
    "00000002657500000004726163"
    "6b00000001377b226d6178223a337d"
)


class Cache(unittest.TestCase):
    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.folder = Path(scratch.name) / "cache"
        self.file = CacheFile(self.folder, _IDENTITY)

    def path(self) -> Path:
        return next(self.folder.glob("*.last"))

    def test_every_damaged_byte_is_detected(self) -> None:
        self.assertIsNone(self.file.read())
        self.file.write(_ENTRY, has_secrets=False)
        self.assertEqual(self.file.read(), _ENTRY)
        whole = self.path().read_bytes()
        for at in range(len(whole)):
            for damaged in (whole[:at], whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :]):
                self.path().write_bytes(damaged)
                with self.assertRaises(CacheError):
                    self.file.read()

    def test_without_encryption_secrets_are_not_written(self) -> None:
        with patch.object(cache, "_cipher", return_value=None):
            with self.assertRaisesRegex(CacheError, "crypto"):
                self.file.write(_ENTRY, has_secrets=True)
            self.file.write(_ENTRY, has_secrets=False)
            self.assertEqual(self.file.read(), _ENTRY)
            content = self.path().read_bytes()
        # The time of writing differs.
        self.assertEqual(content[:42] + content[50:-32], bytes.fromhex(_FROZEN)[:42] + bytes.fromhex(_FROZEN)[50:])
        self.assertEqual(self.file.read(), _ENTRY)

    def test_unfinished_files_of_other_programs_stay(self) -> None:
        self.file.write(_ENTRY, has_secrets=False)
        number = next(cache._counter)
        used, left = (self.path().with_suffix(f".{cache._HOST}-{os.getpid()}-{number + more}.new") for more in (1, 2))
        for path in (used, left):
            path.write_text("unfinished")
        os.utime(left, (0, 0))
        self.file.write(_ENTRY, has_secrets=False)
        self.assertEqual(self.file.read(), _ENTRY)
        self.assertEqual([path.exists() for path in (used, left)], [True, False])

    def test_binary_secrets(self) -> None:
        entry = Entry('{"key":"AP8="}', 1, 1, 0, ("/key",))
        self.file.write(entry, has_secrets=False)
        self.assertEqual(self.file.read(), entry)

    def test_a_shared_folder_gets_a_private_one_with_the_key(self) -> None:
        for mode in (0o777, 0o2775):
            with self.subTest(mode=mode):
                shared = self.folder / str(mode)
                shared.mkdir(parents=True)
                shared.chmod(mode)
                file = CacheFile(shared, _IDENTITY)
                self.assertIsNone(file.read())
                file.write(_ENTRY, has_secrets=False)
                self.assertEqual(CacheFile(shared, _IDENTITY).read(), _ENTRY)
                [private] = shared.iterdir()
                self.assertEqual((private.name, private.stat().st_mode & 0o777), (f"meridian-{os.geteuid()}", 0o700))
                self.assertEqual(list(self.folder.glob("*.key")), [])

    def test_a_link_is_no_private_folder(self) -> None:
        self.folder.mkdir()
        self.folder.chmod(0o777)
        (self.folder / f"meridian-{os.geteuid()}").symlink_to(self.folder.parent)
        with self.assertRaisesRegex(CacheError, "link"):
            self.file.write(_ENTRY, has_secrets=False)

    def test_a_folder_of_another_user_is_not_used(self) -> None:
        if os.geteuid() != 0:
            self.skipTest("only root can give files away")
        self.file.write(_ENTRY, has_secrets=False)
        os.chown(self.folder, 1, 1)
        self.assertEqual(self.file.read(), _ENTRY)
        with patch("os.geteuid", return_value=2):
            with self.assertRaisesRegex(CacheError, "other users"):
                self.file.read()
            with self.assertRaisesRegex(CacheError, "other users"):
                self.file.write(_ENTRY, has_secrets=False)


if __name__ == "__main__":
    unittest.main()
