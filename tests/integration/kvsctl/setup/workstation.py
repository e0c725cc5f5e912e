# SPDX-License-Identifier: MIT
"""A setup folder, and a download for the machine `localhost`."""
import shutil
import subprocess
from pathlib import Path

from ports import reserve


def contents(folder: Path) -> dict[Path, bytes | None]:
    return {f: f.read_bytes() if f.is_file() else None for f in folder.rglob("*")}


def append(file: Path, text: str) -> None:
    with open(file, "a") as out:
        out.write(text)


class Workstation:
    def __init__(self, home: Path, source: Path, build: Path) -> None:
        self.home, self.bin, self.said = home, build / "bin", ""
        self.folder, self.top = home / "shop", home / "Ann's kvs"
        self.etc, self.ports = self.top / "etc", [reserve() for _ in range(5)]
        shutil.copytree(source / "packaging/tar", self.top)
        (self.top / "bin").symlink_to(self.bin)
        self.new("shop", "--encrypt")

    def run(self, *words: object, given: bytes = b"", status: int = 0) -> bytes:
        done = subprocess.run(
            list(map(str, words)), input=given, capture_output=True, cwd=self.home
        )
        self.said = done.stderr.decode(errors="replace")
        assert done.returncode == status, self.said
        return done.stdout

    def setup(self, *words: object, given: bytes = b"", status: int = 0) -> bytes:
        return self.run(
            self.bin / "kvsctl", "setup", *words, given=given, status=status
        )

    def new(self, *words: str) -> None:
        self.setup("new", *words, "--redis", "--ports", ",".join(map(str, self.ports)))

    def bundle(
        self, *more: str, folder: str = "shop", name: str = "localhost"
    ) -> bytes:
        return self.setup("bundle", folder, name, "--listen", "127.0.0.1", *more)

    def apply(
        self, bundle: bytes, *more: str, first: bool = True, status: int = 0
    ) -> None:
        words = "apply", "--download", self.top, *more, *["--first"] * first
        self.setup(*words, given=bundle, status=status)

    def refused(self, why: str, bundle: bytes, *more: str, first: bool = True) -> None:
        before = contents(self.etc)
        self.apply(bundle, *more, first=first, status=1)
        assert why in self.said and contents(self.etc) == before
