"""Errors of the client."""


class MeridianError(Exception):
    """A request failed. ``code`` is stable; the text says what to do next and never contains values."""

    def __init__(self, message: str, *, code: str, status: int = 0) -> None:
        super().__init__(message)
        self.code = code
        self.status = status
        # The seconds that a busy member asks to wait; zero after other errors.
        self.retry_after = 0.0


class NotFound(MeridianError):
    """The document or secret does not exist."""


class PermissionDenied(MeridianError):
    """The caller may not do this."""


class Unauthenticated(MeridianError):
    """There is no valid credential."""


class Unavailable(MeridianError):
    """No member answered in time."""


class InvalidDocument(MeridianError):
    """The program rejected a document.

    ``path`` is where, such as ``pool.max``; it is empty for the whole document. ``reason`` may contain a value of the document, so be
    careful where you log it.
    """

    def __init__(self, path: str, reason: str, document: str = "the document") -> None:
        where = f" at {path}" if path else ""
        super().__init__(f"{document} was rejected{where}", code="INVALID_DOCUMENT")
        self.path = path
        self.reason = reason


_RETRY_AFTER_SECONDS_MAX = 30.0
_BY_STATUS: dict[int, type[MeridianError]] = {
    401: Unauthenticated,
    403: PermissionDenied,
    404: NotFound,
    429: Unavailable,
    502: Unavailable,
    503: Unavailable,
    504: Unavailable,
}


def error_of_answer(status: int, answer: object, retry_after: str = "") -> MeridianError:
    """The error that an answer of a member describes. ``retry_after`` is the header of this name."""
    fields = answer if isinstance(answer, dict) else {}
    code = str(fields.get("code") or f"HTTP_{status}")
    message = str(fields.get("message") or fields.get("errorDetails") or f"status {status}")
    hint = fields.get("hint")
    text = f"{message.removeprefix('meridian: ')}; {hint}" if hint else message.removeprefix("meridian: ")
    error = _BY_STATUS.get(status, MeridianError)(text, code=code, status=status)
    if status == 429 and retry_after.isdecimal():
        error.retry_after = min(float(retry_after), _RETRY_AFTER_SECONDS_MAX)
    return error
