"""Documents that arrive as the difference from the last one (the base)."""

import base64
import hashlib
import logging
from typing import Any

from .errors import Unavailable

log = logging.getLogger("meridian")

_DOCUMENT_BYTES_MAX = 128 << 20


class Differences:
    """Restores the documents of a feed."""

    def __init__(self) -> None:
        # The feed then asks for whole documents, because the cause may last.
        self._has_failed = False

    def headers(self) -> dict[str, str]:
        """Asks for differences, unless one has failed."""
        return {} if self._has_failed else {"Meridian-Differences": "true"}

    def apply(self, difference: Any, base: str) -> str:
        """Returns the whole text, or ends the stream."""
        try:
            return _assemble(difference, base.encode())
        except ValueError, TypeError, KeyError:
            self._has_failed = True
            message = "a difference does not fit its document; asking for whole documents"
            log.info(message)
            raise Unavailable(message, code="UNAVAILABLE") from None


def _assemble(difference: Any, base: bytes) -> str:
    text = bytearray()
    for piece in difference["pieces"]:
        if isinstance(piece, str):
            text += base64.b64decode(piece)
        else:
            start, length = piece
            text += base[start : start + length]
        if len(text) > _DOCUMENT_BYTES_MAX:
            raise ValueError

    if hashlib.sha256(text).hexdigest()[:32] != difference["sha256"]:
        raise ValueError
    return text.decode()
