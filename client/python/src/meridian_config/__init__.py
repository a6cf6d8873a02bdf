"""Live configuration, secrets, feature flags and keys from Meridian.

with Client() as client:
    limits = client.config("checkout", environment="prod").document("limits").live(Limits)
    limits.get().max_items
"""

from .client import Client, Configuration, Document
from .errors import (
    InvalidArgument,
    InvalidDocument,
    LockTimeout,
    MeridianError,
    NotFound,
    OutcomeUnknown,
    PermissionDenied,
    RevisionError,
    Unauthenticated,
    Unavailable,
)
from .keys.election import Election, Leadership, LeaderWatch
from .keys.entry import Batch, Entry, KeyEvent, ResetReason, Snapshot, Swap
from .keys.history import KeyHistory, KeyVersion
from .keys.key_watch import KeyWatch
from .keys.lease import Lease
from .keys.live import LiveKeys
from .keys.lock import Lock
from .keys.ranges import Count, GetRange, RangeResult
from .keys.registration import Registration, RegistrationState
from .keys.store import Keys
from .keys.transaction import Compare, Delete, DeleteRange, Get, Put, TransactionResult
from .live import Live, Rejected, State, Status
from .secret import Secret
from .testing import FakeClient

__all__ = [
    "Batch",
    "Client",
    "Compare",
    "Configuration",
    "Count",
    "Delete",
    "DeleteRange",
    "Document",
    "Election",
    "Entry",
    "FakeClient",
    "Get",
    "GetRange",
    "InvalidArgument",
    "InvalidDocument",
    "KeyEvent",
    "KeyHistory",
    "KeyVersion",
    "KeyWatch",
    "Keys",
    "LeaderWatch",
    "Leadership",
    "Lease",
    "Live",
    "LiveKeys",
    "Lock",
    "LockTimeout",
    "MeridianError",
    "NotFound",
    "OutcomeUnknown",
    "PermissionDenied",
    "Put",
    "RangeResult",
    "Registration",
    "RegistrationState",
    "Rejected",
    "ResetReason",
    "RevisionError",
    "Secret",
    "Snapshot",
    "State",
    "Status",
    "Swap",
    "TransactionResult",
    "Unauthenticated",
    "Unavailable",
]
