"""Builds the package (PEP 517 and 660). With setuptools, `pip install` would need a package index."""

from __future__ import annotations

import base64
import hashlib
import io
import tarfile
import zipfile
from pathlib import Path

from shardglass import __version__

ROOT = Path(__file__).resolve().parent
NAME = f"shardglass-{__version__}"
METADATA = f"""Metadata-Version: 2.1
Name: shardglass
Version: {__version__}
Summary: A client for the Shardglass key/value store
License: MIT
Requires-Python: >=3.8
""".encode()
WHEEL = b"Wheel-Version: 1.0\nGenerator: shardglass\nRoot-Is-Purelib: true\nTag: py3-none-any\n"


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    return _write_wheel(wheel_directory, _read("shardglass/*.py", "shardglass/py.typed"))


def build_editable(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    return _write_wheel(wheel_directory, {"shardglass.pth": f"{ROOT}\n".encode()})


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    files = {"PKG-INFO": METADATA, **_read("shardglass/*.py", "shardglass/py.typed", "*.py", "pyproject.toml")}
    with tarfile.open(Path(sdist_directory, f"{NAME}.tar.gz"), "w:gz") as archive:
        for name, data in files.items():
            member = tarfile.TarInfo(f"{NAME}/{name}")
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return f"{NAME}.tar.gz"


def _read(*patterns: str) -> dict[str, bytes]:
    paths = sorted(path for pattern in patterns for path in ROOT.glob(pattern))
    return {path.relative_to(ROOT).as_posix(): path.read_bytes() for path in paths}


def _write_wheel(directory: str, contents: dict[str, bytes]) -> str:
    info, wheel = f"{NAME}.dist-info", f"{NAME}-py3-none-any.whl"
    files = {**contents, f"{info}/METADATA": METADATA, f"{info}/WHEEL": WHEEL}
    record = ""
    with zipfile.ZipFile(Path(directory, wheel), "w") as archive:
        for name, data in files.items():
            archive.writestr(name, data)
            digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
            record += f"{name},sha256={digest},{len(data)}\n"
        archive.writestr(f"{info}/RECORD", f"{record}{info}/RECORD,,\n")
    return wheel
