# SPDX-License-Identifier: MIT
"""A bucket of S3 in memory, on loopback. Its secret key is `secret`."""
import functools
import hashlib
import hmac
import http.server
import threading
import urllib.parse


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url = urllib.parse.urlsplit(self.path)
        self.key, self.query = url.path.removeprefix("/b").lstrip("/"), dict(
            urllib.parse.parse_qsl(url.query)
        )
        is_forged = self.command != "POST" and not self.is_signed(url.path)
        status, text = (
            (403, "SignatureDoesNotMatch")
            if is_forged
            else self.server.mood(self) or self.serve()
        )
        if status is None:
            self.close_connection = True
            return
        body = (
            text
            if isinstance(text, bytes)
            else f"<Error><Code>{text}</Code></Error>".encode()
        )
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_POST = do_DELETE = do_GET

    def is_signed(self, path: str) -> bool:
        """Computes the signature from the decoded request, as storage does."""
        fields = dict(
            field.strip(",").split("=")
            for field in self.headers["Authorization"].split()[1:]
        )
        scope, names = fields["Credential"].partition("/")[2], fields["SignedHeaders"]
        query = urllib.parse.urlencode(
            sorted(self.query.items()), quote_via=urllib.parse.quote
        )
        headers = [f"{name}:{self.headers[name]}" for name in sorted(names.split(";"))]
        request = "\n".join(
            [
                self.command,
                path,
                query,
                *headers,
                "",
                names,
                hashlib.sha256(self.body).hexdigest(),
            ]
        )
        text = f"AWS4-HMAC-SHA256\n{self.headers['x-amz-date']}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        signature = functools.reduce(
            lambda key, step: hmac.digest(key, step.encode(), "sha256"),
            [*scope.split("/"), text],
            b"AWS4secret",
        )
        return signature.hex() == fields["Signature"]

    def serve(self):
        files = self.server.objects
        if (
            self.command == "PUT"
            and self.key in files
            and "If-None-Match" in self.headers
        ):
            return 412, "PreconditionFailed"
        if self.command == "PUT":
            files[self.key] = self.body
            return 200, b""
        if self.command == "DELETE":
            files.pop(self.key, None)
            return 204, b""
        if self.key:
            return (200, files[self.key]) if self.key in files else (404, "NoSuchKey")
        prefix, after = self.query["prefix"], self.query.get("start-after", "")
        names = {
            prefix + k[len(prefix) :].split("/")[0]
            for k in list(files)
            if k.startswith(prefix) and k > after
        }
        return (
            200,
            (
                "<IsTruncated>false</IsTruncated>"
                + "".join(f"<Key>{n}</Key>" for n in sorted(names))
            ).encode(),
        )

    def log_message(self, *_):
        pass


class Bucket(http.server.ThreadingHTTPServer):
    """`mood` may respond in place of the storage."""

    request_queue_size = 64

    def __init__(self, mood=lambda request: None, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.mood, self.objects, self.where = mood, {}, "s3://b/p"
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = (
            f"{'http' if tls is None else 'https'}://127.0.0.1:{self.server_port}"
        )
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        pass
