"""The services outside of the company: one HTTPS server with a private authority, which selects by host name."""

import http.client
import json
import ssl
import subprocess
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HOSTS = [
    "idp.test",
    "other-idp.test",
    "slack.test",
    "audit.test",
    "traces.test",
    "s3.cn-north-1.amazonaws.com.cn",
    "storage.googleapis.com",
    "company.blob.core.windows.net",
    "login.microsoftonline.com",
]


@dataclass
class Request:
    method: str
    path: str
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""


@dataclass
class Response:
    status: int = 200
    body: bytes = b"ok"
    headers: dict[str, str] = field(default_factory=dict)


Service = Callable[[Request], Response]


def as_json(value: object, status: int = 200) -> Response:
    return Response(status, json.dumps(value).encode(), {"content-type": "application/json"})


def send(request: Request, host: str, port: int, *, tls: bool = False) -> Response:
    connection = http.client.HTTPConnection(host, port, timeout=30)
    if tls:
        trust = ssl.create_default_context(cafile="ca.pem")
        connection = http.client.HTTPSConnection(host, port, timeout=30, context=trust)
    connection.request(request.method, request.path, request.body or None, request.headers)
    answer = connection.getresponse()
    return Response(answer.status, answer.read(), {name.lower(): value for name, value in answer.getheaders()})


def serve(host: str, port: int, service: Service, tls: ssl.SSLContext | None = None) -> None:
    class Connection(BaseHTTPRequestHandler):
        def answer(self) -> None:
            headers = {name.lower(): value for name, value in self.headers.items()}
            body = self.rfile.read(int(headers.get("content-length", 0)))
            response = service(Request(self.command, self.path, headers, body))

            self.send_response_only(response.status)
            for name, value in (response.headers | {"content-length": str(len(response.body))}).items():
                if name not in ("transfer-encoding", "connection", "keep-alive"):
                    self.send_header(name, value)
            self.end_headers()
            self.wfile.write(response.body)

        do_GET = do_PUT = do_POST = do_DELETE = answer  # noqa: N815

    server = ThreadingHTTPServer((host, port), Connection)
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()


class Internet:
    def __init__(self) -> None:
        self.services: dict[str, Service] = {}
        self.requests: list[Request] = []
        Path("hosts").write_text(f"127.0.0.1 localhost {' '.join(HOSTS)}\n")
        subprocess.run(["mount", "--bind", "hosts", "/etc/hosts"], check=True)

        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
        names = ",".join(f"DNS:{host}" for host in HOSTS)
        for command in [
            f"{new} -subj /CN=authority -keyout ca.key -out ca.pem -addext keyUsage=keyCertSign",
            f"{new} -subj /CN=server -keyout server.key -out server.pem -CA ca.pem -CAkey ca.key"
            f" -addext subjectAltName={names} -addext basicConstraints=CA:FALSE",
        ]:
            subprocess.run(command.split(), check=True, capture_output=True)

        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain("server.pem", "server.key")
        serve("127.0.0.1", 443, self.answer, tls)

    def answer(self, request: Request) -> Response:
        self.requests.append(request)
        return self.services.get(request.headers["host"], lambda _: Response())(request)

    def received(self, host: str) -> bytes:
        return b"".join(request.body for request in self.requests if request.headers["host"] == host)
