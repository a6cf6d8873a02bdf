"""A stand-in for the KMS plugin of a cloud provider: the protocol KMS v2 on a Unix socket."""

import secrets
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import grpc

KEY_ID = b"first"


def message(*fields: bytes) -> bytes:
    """A message of Protocol Buffers with the fields 1, 2 and so on, each shorter than 128 bytes."""
    return b"".join(bytes([number << 3 | 2, len(field)]) + field for number, field in enumerate(fields, 1))


def first_field(request: bytes) -> bytes:
    """The plaintext or the ciphertext of a request."""
    return request[2 : 2 + request[1]]


@contextmanager
def key_service(socket: Path) -> Iterator[None]:
    """Serves until the end of the block. Its ciphertexts are random, so nobody else can decrypt them."""
    plaintexts: dict[bytes, bytes] = {}

    def encrypt(request: bytes, _: object) -> bytes:
        ciphertext = secrets.token_bytes(32)
        plaintexts[ciphertext] = first_field(request)
        return message(ciphertext, KEY_ID)

    methods = {
        "Status": lambda *_: message(b"v2", b"ok", KEY_ID),
        "Encrypt": encrypt,
        "Decrypt": lambda request, _: message(plaintexts[first_field(request)]),
    }
    calls = {name: grpc.unary_unary_rpc_method_handler(method) for name, method in methods.items()}
    server = grpc.server(ThreadPoolExecutor(2), [grpc.method_handlers_generic_handler("v2.KeyManagementService", calls)])
    socket.parent.mkdir(parents=True, exist_ok=True)
    server.add_insecure_port(f"unix:{socket}")
    server.start()
    try:
        yield
    finally:
        server.stop(None)
