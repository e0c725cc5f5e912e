# SPDX-License-Identifier: MIT
"""The places of an archive: a folder, or a mock of S3 in front of one."""
from __future__ import annotations

import random
import secrets
import shutil
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit

NAME = "backups"
PAGE = 50  # names in one response; Amazon may also send fewer than 1,000


class Folder:
    def __init__(self, work: Path) -> None:
        self.folder = work / "archive"
        self.folder.mkdir()
        self.options: list[str] = []  # of kvsctl

    def settings(self, server: str) -> dict[str, str]:
        """Each server writes an archive of its own."""
        return {"to": str(self.folder / server)}

    def lose_files(self) -> None:
        lost = self.folder.rename(self.folder.with_name("lost"))
        self.folder.mkdir(exist_ok=True)
        shutil.rmtree(lost, ignore_errors=True)

    def close(self) -> None:
        pass


class Bucket(Folder):
    """Of the writes, the share `failing` gets a 500, before or after it took effect.
    While it `hangs_up`, the first upload of each file is stored but gets no response.
    """

    def __init__(self, work: Path, seed: int) -> None:
        super().__init__(work)
        self.failing, self.luck, self.lock = 0.0, random.Random(seed), threading.Lock()
        self.hangs_up = False
        self.unanswered: list[Path] = []
        self.key, self.key_file = "", work / "s3.keys"
        self.renew_key()
        self.server = BucketServer(("127.0.0.1", 0), Handler)
        self.server.bucket = self
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        self.options = ["--s3-endpoint", self.url, "--s3-credentials", "s3.keys"]

    def settings(self, server: str) -> dict[str, str]:
        to, keys = f"s3://{NAME}/soak", str(self.key_file)
        return {"to": to, "endpoint": self.url, "credentials_file": keys}

    def renew_key(self) -> None:
        """The keys are temporary ones: the former expire."""
        key, new = secrets.token_hex(8), self.key_file.with_suffix(".new")
        new.write_text(f"aws_access_key_id = {key}\naws_secret_access_key = secret\n")
        new.rename(self.key_file)
        self.key = key

    def lose_files(self) -> None:
        with self.lock:
            super().lose_files()

    def close(self) -> None:
        self.server.shutdown()
        self.server.server_close()

    def names(self, query: dict[str, str]) -> bytes:
        prefix = query["prefix"]
        after = query.get("continuation-token", query.get("start-after", ""))
        entries = (self.folder / prefix).glob("*")
        names = (prefix + entry.name + "/" * entry.is_dir() for entry in entries)
        later = sorted(name for name in names if name > after)
        xml = f"<IsTruncated>{str(len(later) > PAGE).lower()}</IsTruncated>"
        if len(later) > PAGE:
            xml += f"<NextContinuationToken>{later[PAGE - 1]}</NextContinuationToken>"
        for name in later[:PAGE]:
            if name.endswith("/"):
                xml += f"<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>"
            else:
                xml += f"<Contents><Key>{name}</Key></Contents>"
        return f"<ListBucketResult>{xml}</ListBucketResult>".encode()

    def put(self, file: Path, body: bytes, if_absent: bool) -> tuple[int, bytes]:
        luck = self.luck.random()
        if luck < self.failing / 2:
            return problem(500, "InternalError")
        if if_absent and file.exists():
            return problem(412, "PreconditionFailed")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(body)
        if self.hangs_up and if_absent:
            self.unanswered.append(file)
            raise ConnectionError("the response is lost")
        return problem(500, "InternalError") if luck < self.failing else (200, b"")

    def remove(self, file: Path) -> tuple[int, bytes]:
        file.unlink(missing_ok=True)
        folder = file.parent
        while folder != self.folder and folder.exists() and not any(folder.iterdir()):
            folder.rmdir()
            folder = folder.parent
        return 204, b""


def problem(status: int, code: str) -> tuple[int, bytes]:
    xml = f"<Error><Code>{code}</Code><Message>said the mock</Message></Error>"
    return status, xml.encode()


class BucketServer(ThreadingHTTPServer):
    bucket: Bucket

    def handle_error(self, *_: object) -> None:
        """Servers are killed in the middle of their requests."""


class Handler(BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    server: BucketServer

    def decide(self, body: bytes) -> tuple[int, bytes]:
        bucket, url = self.server.bucket, urlsplit(self.path)
        file = bucket.folder / unquote(url.path).removeprefix(f"/{NAME}").lstrip("/")
        if f"Credential={bucket.key}/" not in self.headers.get("Authorization", ""):
            return problem(400, "ExpiredToken")
        if self.command == "PUT":
            return bucket.put(file, body, self.headers.get("If-None-Match") == "*")
        if self.command == "DELETE":
            return bucket.remove(file)
        if "list-type" in url.query:
            return 200, bucket.names(dict(parse_qsl(url.query)))
        return (200, file.read_bytes()) if file.is_file() else problem(404, "NoSuchKey")

    def serve(self) -> None:
        size = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(size)
        if len(body) < size:
            raise ConnectionError("the body is incomplete")
        with self.server.bucket.lock:
            status, answer = self.decide(body)
        self.send_response(status)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    do_GET = do_PUT = do_DELETE = serve

    def log_message(self, format: str, *_: object) -> None:
        pass
