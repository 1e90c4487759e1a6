"""The PEP 517 build backend, and the command that builds the release files.

The backend uses only the standard library. `make dist` and installations from Git therefore need no
package index, and the archives are reproducible.

Usage: python3 build_backend.py DIRECTORY VERSION [LICENSES SYSTEM-ARCH=BINARY ...]
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import io
import os
import re
import sys
import tarfile
import time
import tomllib
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
EPOCH = max(int(os.environ.get("SOURCE_DATE_EPOCH", 0)), 315532800)  # ZIP cannot store times before 1980.

# The binary is static, so one wheel serves both glibc and musl.
PLATFORMS = {
    "linux-amd64": "manylinux2014_x86_64.manylinux_2_17_x86_64.musllinux_1_1_x86_64",
    "linux-arm64": "manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64",
    "darwin-amd64": "macosx_12_0_x86_64",
    "darwin-arm64": "macosx_12_0_arm64",
}


def _metadata(version: str) -> bytes:
    lines = [
        "Metadata-Version: 2.4",
        f"Name: {PROJECT['name']}",
        f"Version: {version}",
        f"Summary: {PROJECT['description']}",
        f"Requires-Python: {PROJECT['requires-python']}",
        f"License-Expression: {PROJECT['license']}",
        "License-File: LICENSE",
        "Description-Content-Type: text/markdown",
        *(f"Classifier: {classifier}" for classifier in PROJECT["classifiers"]),
        *(f"Project-URL: {label}, {url}" for label, url in PROJECT["urls"].items()),
        *(f"Requires-Dist: {requirement}" for requirement in PROJECT.get("dependencies", ())),
    ]
    for extra, requirements in PROJECT["optional-dependencies"].items():
        lines += [f"Provides-Extra: {extra}", *(f'Requires-Dist: {each}; extra == "{extra}"' for each in requirements)]
    return "\n".join([*lines, "", ""]).encode() + Path(ROOT, PROJECT["readme"]).read_bytes()


def _license() -> bytes:
    for path in ROOT / "LICENSE", ROOT.parent / "LICENSE":
        if path.exists():
            return path.read_bytes()
    # Only this directory was copied, for example into a container image.
    return f"SPDX-License-Identifier: {PROJECT['license']}\n".encode()


def _with_version(data: bytes, version: str) -> bytes:
    return re.sub(rb'(?m)^(__version__|version) = ".*"$', rb'\1 = "%b"' % version.encode(), data)


def _sources(version: str) -> dict[str, bytes]:
    paths = sorted([*(ROOT / "src").rglob("*.py"), *(ROOT / "src").rglob("py.typed")])
    return {path.relative_to(ROOT / "src").as_posix(): _with_version(path.read_bytes(), version) for path in paths}


def _write_wheel(directory: str, version: str, files: dict[str, bytes], platform: str = "any") -> str:
    stem = f"{PROJECT['name']}-{version}"
    info = f"{stem}.dist-info"
    tags = "".join(f"Tag: py3-none-{tag}\n" for tag in platform.split("."))
    entry_points = "".join(
        f"[{group}]\n" + "".join(f"{name} = {target}\n" for name, target in entries.items())
        for group, entries in PROJECT["entry-points"].items()
    )
    files = files | {
        f"{info}/METADATA": _metadata(version),
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nGenerator: mwqueue\nRoot-Is-Purelib: true\n{tags}".encode(),
        f"{info}/entry_points.txt": entry_points.encode(),
        f"{info}/licenses/LICENSE": _license(),
    }
    record = ""
    for path, data in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
        record += f"{path},sha256={digest},{len(data)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    name = f"{stem}-py3-none-{platform}.whl"
    with zipfile.ZipFile(Path(directory, name), "w") as wheel:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path, time.gmtime(EPOCH)[:6])
            entry.external_attr = (0o100755 if ".data/scripts/" in path else 0o100644) << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return name


def _write_sdist(directory: str, version: str) -> str:
    files = {name: (ROOT / name).read_bytes() for name in ("pyproject.toml", "README.md", "build_backend.py")}
    files["pyproject.toml"] = _with_version(files["pyproject.toml"], version)
    files |= {"LICENSE": _license(), "PKG-INFO": _metadata(version)}
    files |= {f"src/{path}": data for path, data in _sources(version).items()}
    stem, buffer = f"{PROJECT['name']}-{version}", io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT) as archive:
        for path, data in files.items():
            entry = tarfile.TarInfo(f"{stem}/{path}")
            entry.size, entry.mtime = len(data), EPOCH
            archive.addfile(entry, io.BytesIO(data))
    Path(directory, f"{stem}.tar.gz").write_bytes(gzip.compress(buffer.getvalue(), mtime=EPOCH))
    return f"{stem}.tar.gz"


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    """Build the pure wheel."""
    return _write_wheel(wheel_directory, PROJECT["version"], _sources(PROJECT["version"]))


def build_editable(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    """Build a wheel that refers to the source directory."""
    return _write_wheel(wheel_directory, PROJECT["version"], {"mwqueue.pth": os.fsencode(ROOT / "src") + b"\n"})


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    """Build the source distribution."""
    return _write_sdist(sdist_directory, PROJECT["version"])


def build_release(directory: str, version: str, licenses: str = "", *binaries: str) -> None:
    """Build the sdist, the pure wheel, and one wheel for each binary."""
    version = version.replace("-dev", ".dev0")  # A wheel's name needs the normal form of PEP 440.
    _write_sdist(directory, version)
    _write_wheel(directory, version, _sources(version))
    stem = f"{PROJECT['name']}-{version}"
    for platform, _, path in (binary.partition("=") for binary in binaries):
        bundled = {
            f"{stem}.data/scripts/mw": Path(path).read_bytes(),
            f"{stem}.dist-info/licenses/NOTICES": Path(licenses).read_bytes(),
        }
        _write_wheel(directory, version, _sources(version) | bundled, PLATFORMS[platform])


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    build_release(*sys.argv[1:])
