"""The W3C trace context of a call: a given one, or else that of the application's OpenTelemetry SDK."""

from __future__ import annotations

import re
import sys
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Iterator

SAMPLED_PARENT = re.compile(r"00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f][13579bdf]")
TRACE_STATE = re.compile(r"[ -~]{1,512}")

_given: ContextVar[tuple[str, str] | None] = ContextVar("shardglass trace", default=None)


@contextmanager
def trace_context(traceparent: str | None, tracestate: str | None = None) -> Iterator[None]:
    """Traces the calls in this block under `traceparent`. With None or an invalid one, they have no parent."""
    token = _given.set((traceparent or "", tracestate or ""))
    try:
        yield
    finally:
        _given.reset(token)


def trace_headers() -> dict[str, str]:
    parent, state = _given.get() or _active()
    if not SAMPLED_PARENT.fullmatch(parent):
        return {}
    return {"Traceparent": parent, "Tracestate": state} if TRACE_STATE.fullmatch(state) else {"Traceparent": parent}


def _active() -> tuple[str, str]:
    # An application that has not imported OpenTelemetry has no active span.
    current_span = getattr(sys.modules.get("opentelemetry.trace"), "get_current_span", None)
    if current_span is None:
        return "", ""
    span = current_span().get_span_context()
    return f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags:02x}", span.trace_state.to_header()
