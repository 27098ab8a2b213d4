"""Forwards imports from this folder to the package in ops/clients/python. Do not copy it: see docs/develop/python.md."""

import importlib.util
import sys
from pathlib import Path

_package = Path(__file__).resolve().parents[3] / "ops/clients/python/shardglass/__init__.py"
_spec = importlib.util.spec_from_file_location("shardglass", _package)
sys.modules[__name__] = sys.modules["shardglass"] = importlib.util.module_from_spec(_spec)
_spec.loader.exec_module(sys.modules["shardglass"])
