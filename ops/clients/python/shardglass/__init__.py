"""A client for the Shardglass key/value store. docs/develop/python.md explains it."""

from ._attempts import urlopen as urlopen  # every attempt goes through this name, so tests can patch it
from ._errors import Error
from ._keys import Entry, compare_and_set, delete, get, get_entry, list_keys, list_page, put
from ._leases import lock, register, renewed_lock
from ._retry import request
from ._traces import trace_context
from ._watches import discover, watch

__version__ = "0.7.0"
__all__ = [
    "Entry",
    "Error",
    "compare_and_set",
    "delete",
    "discover",
    "get",
    "get_entry",
    "list_keys",
    "list_page",
    "lock",
    "put",
    "register",
    "renewed_lock",
    "request",
    "trace_context",
    "watch",
]
