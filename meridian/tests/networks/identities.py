"""The standard credentials of the clouds, which a member uses only if its file chooses them.

The namespace has no route, and every endpoint is a mock on loopback, so no library can ask a real metadata service.
"""

import json
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from buckets import set_command
from company import HOST, Company, write_private
from internet import Internet, Request, Response, as_json, serve

STORAGE, METADATA = "127.0.0.1:28082", "127.0.0.1:28083"
TOKENS = "https://idp.test"
VARIABLES = {
    "MERIDIAN_OUTBOUND_CA_FILE": "ca.pem",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT": f"http://{METADATA}",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"http://{METADATA}/pod",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "pod-token",
    "AWS_ACCESS_KEY_ID": "of-the-variables",
    "AWS_SECRET_ACCESS_KEY": "secret",
    "AWS_ENDPOINT_URL_STS": TOKENS,
    "GOOGLE_APPLICATION_CREDENTIALS": "google.json",
    "GCE_METADATA_HOST": METADATA,
    "GCE_METADATA_IP": METADATA,
    "AZURE_AUTHORITY_HOST": TOKENS,
    "AZURE_TENANT_ID": "tenant",
    "AZURE_CLIENT_ID": "client",
    "AZURE_FEDERATED_TOKEN_FILE": "pod-token",
    "IDENTITY_ENDPOINT": f"http://{METADATA}/identity",
}


class Host(Company):
    """A single host without a network."""

    def __init__(self, program: Path, stack: ExitStack) -> None:
        routes = subprocess.run(["ip", "route", "show", "table", "all"], capture_output=True, check=True).stdout
        assert not routes, "this scenario runs only in a new network namespace"
        steps = f"link set lo up\naddress add {HOST}/32 dev lo\n"
        subprocess.run(["ip", "-batch", "-"], input=steps, text=True, check=True)

        self.program, self.stack = str(program), stack
        self.variables, self.members, self.inside = dict(VARIABLES), [], []
        stack.push(self._show_logs)
        self.internet = Internet()


class Bucket:
    """Creates and reads objects. Like Google's storage, it accepts one write of an object per second."""

    def __init__(self) -> None:
        self.objects: dict[str, tuple[Request, float]] = {}

    def __call__(self, request: Request) -> Response:
        headers = {"etag": '"1"', "last-modified": "Thu, 01 Jan 2026 00:00:00 GMT"}
        if request.path not in self.objects:
            if request.method != "PUT":
                return Response(404, b"")
            self.objects[request.path] = request, time.monotonic()
            return Response(200, b"", headers)

        written, at = self.objects[request.path]
        if request.method != "PUT":
            return Response(200, written.body, headers)
        if "x-goog-if-generation-match" in request.headers and time.monotonic() < at + 1:
            return Response(429, b"<Error><Code>SlowDown</Code><Message>Too many writes.</Message></Error>")
        return Response(412, b"")

    def writer_of(self, prefix: str) -> str:
        each = (request for path, (request, _) in list(self.objects.items()) if f"/{prefix}" in path)
        return next(each).headers["authorization"]


def _metadata(request: Request) -> Response:
    keys = {"SecretAccessKey": "secret", "Token": "token", "Expiration": "2099-01-01T00:00:00Z"}
    if request.path == "/pod" and request.headers["authorization"] == "token-of-the-pod":
        return as_json(keys | {"AccessKeyId": "of-the-pod"})
    if request.path.endswith("/security-credentials/profile"):
        return as_json(keys | {"AccessKeyId": "of-the-instance"})
    return Response(200, b"profile")


def _service_account() -> str:
    key = rsa.generate_private_key(65537, 2048)
    pem = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    account = {"private_key": pem.decode(), "private_key_id": "1", "client_email": "a@b.iam.gserviceaccount.com"}
    return json.dumps({"type": "service_account"} | account)


def only_the_chosen_credentials_are_used(host: Company) -> None:
    bucket, asked = Bucket(), host.internet.requests
    serve("127.0.0.1", 28082, bucket)
    serve("127.0.0.1", 28083, host.internet.answer)
    issued = as_json({"access_token": "of-the-workload", "expires_in": 900})
    host.internet.services |= {METADATA: _metadata, "idp.test": lambda _: issued}
    Path("pod-token").write_text("token-of-the-pod")
    Path("google.json").write_text('{"type": "external_account"}')
    host.start_members(1, "--backup-credentials-file=credentials")

    s3, source = f"s3://backups/{{}}?endpoint=http://{STORAGE}", "[default]\ncredential_source = "
    google = json.dumps({"type": "application_default", "gcs_base_url": f"http://{STORAGE}"})
    azure = f"AZURE_STORAGE_ACCOUNT=company\nAZURE_STORAGE_ENDPOINT=http://{STORAGE}\n"
    for location, credentials, problem in [
        ("gs://backups/refused", google, "external_account is not supported"),
        ("az://backups/refused", azure, "expected AZURE_STORAGE_KEY"),
        (s3.format("untried"), "[default]\n", "or credential_source"),
        (s3.format("other"), f"{source}Ec2InstanceMetadata\nrole_arn = other", "cannot be combined"),
    ]:
        write_private("credentials", credentials)
        said = host.attempt(set_command(host, location)).stderr
        assert problem in said, said
        assert not asked
        assert not bucket.objects

    Path("google.json").write_text(_service_account())
    for location, prefix, credentials, proof in [
        ("gs://backups/{}", "google", google, "Bearer ey"),
        (s3, "variables", f"{source}Environment", "Credential=of-the-variables/"),
        (s3, "pod", f"{source}EcsContainer", "Credential=of-the-pod/"),
        (s3, "instance", f"{source}Ec2InstanceMetadata", "Credential=of-the-instance/"),
        ("az://backups/{}", "azure", f"{azure}AZURE_CREDENTIAL_TYPE=environment", "Bearer of-the-workload"),
    ]:
        write_private("credentials", credentials)
        host.run(set_command(host, location.format(prefix)))
        assert proof in bucket.writer_of(prefix), prefix
