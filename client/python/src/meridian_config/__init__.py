"""Live configuration, secrets, feature flags and keys from Meridian.

with Client() as client:
    limits = client.config("checkout", environment="prod").document("limits").live(Limits)
    limits.get().max_items
"""

from .client import Client, Configuration, Document
from .errors import (
    InvalidArgument,
    InvalidDocument,
    MeridianError,
    NotFound,
    OutcomeUnknown,
    PermissionDenied,
    Unauthenticated,
    Unavailable,
)
from .keys.entry import Batch, Entry, KeyEvent, Snapshot, Swap
from .keys.lease import Lease
from .keys.live import LiveKeys
from .keys.registration import Registration, RegistrationState
from .keys.store import Keys
from .live import Live, Rejected, State, Status
from .secret import Secret
from .testing import FakeClient

__all__ = [
    "Batch",
    "Client",
    "Configuration",
    "Document",
    "Entry",
    "FakeClient",
    "InvalidArgument",
    "InvalidDocument",
    "KeyEvent",
    "Keys",
    "Lease",
    "Live",
    "LiveKeys",
    "MeridianError",
    "NotFound",
    "OutcomeUnknown",
    "PermissionDenied",
    "Registration",
    "RegistrationState",
    "Rejected",
    "Secret",
    "Snapshot",
    "State",
    "Status",
    "Swap",
    "Unauthenticated",
    "Unavailable",
]
