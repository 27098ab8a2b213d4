"""The package's exception."""

from __future__ import annotations


class Error(OSError):
    """A request that failed for good.

    `code` is one of docs/reference/error-codes.md. `outcome` is "unknown" if the write may have been applied,
    or may still be, and otherwise "not_applied". `status` is that of the last response, if there was one.
    """

    def __init__(self, message: str, code: str = "", outcome: str = "not_applied", status: int | None = None) -> None:
        super().__init__(message)
        self.code = code
        self.outcome = outcome
        self.status = status
