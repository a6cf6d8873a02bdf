"""Scenarios of backups in buckets. Each ends with a member that serves the restored data."""

import base64
import json
import re
import time
import uuid
from collections.abc import Callable
from pathlib import Path

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

import emulators
from company import INTRANET, Company, until, write_private
from internet import Request, Response, as_json
from provider import Provider


def set_command(company: Company, location: str) -> str:
    if not Path("backup-key").exists():
        company.run("backup keygen backup-key")
    recipient = re.findall(r"age1\w+", Path("backup-key").read_text())[0]
    return f"backup set --location {location} --recipient {recipient}"


def turn_on(company: Company, location: str) -> None:
    company.run(set_command(company, location))
    company.run("backup now")


def back_up(company: Company) -> str:
    value = uuid.uuid4().hex
    company.run(f"kv put last {value}")
    company.run("backup now")
    return value


def restore_and_read(company: Company, location: str) -> None:
    value = back_up(company)
    member = " ".join(company.identity(0, 1, "restored"))
    company.run(f"snapshot restore --from {location} --credentials credentials --identity backup-key {member}")
    company.start_members(1, data="restored")
    assert value in company.run("kv get last")


def _retention_deletes(company: Company, ask: Callable[[str, str], Response]) -> None:
    orphan = f"/backups/prod/{company.report('backup list')['archive']}/data/{emulators.ORPHAN}"
    assert ask("PUT", orphan).status in (200, 201)
    back_up(company)
    until("the deletion", lambda: ask("GET", orphan).status == 404, 30)


def azure(company: Company) -> None:
    emulators.start_azure(company)
    token = Provider().token(aud="https://storage.azure.com", iss="https://sts.windows.net/tenant/")
    issued = as_json({"access_token": token, "expires_in": 900, "expires_on": str(int(time.time()) + 900)})
    company.internet.services |= {"login.microsoftonline.com": lambda _: issued, INTRANET: lambda _: issued}
    company.start_members(1, "--backup-credentials-file=credentials")

    location, with_key = "az://backups/prod", f"AccountName=company;AccountKey={emulators.AZURE_KEY}"
    write_private("credentials", "AccountName=company;AccountKey=d3Jvbmc=")
    assert "Authentication" in company.refusal(set_command(company, location))
    write_private("credentials", with_key)
    assert "ContainerNotFound" in company.refusal(set_command(company, "az://missing"))
    turn_on(company, location)

    def ask(method: str, path: str) -> Response:
        path += f"?{emulators.azure_signature()}"
        return emulators.azure(Request(method, path, {"x-ms-blob-type": "BlockBlob"}))

    # The file is replaced while the member runs.
    Path("pod-token").write_text("token-of-the-pod")
    client = "AZURE_STORAGE_ACCOUNT=company\nAZURE_TENANT_ID=tenant\nAZURE_CLIENT_ID=client\n"
    with_signature = f"BlobEndpoint=https://{emulators.AZURE}/;SharedAccessSignature="
    for text, proof in [
        (with_key, "SharedKey company:"),
        (with_signature + emulators.azure_signature(), "sig="),
        (f"{client}AZURE_CLIENT_SECRET=of-the-client", "client_secret=of-the-client"),
        (f"{client}AZURE_FEDERATED_TOKEN_FILE=pod-token", "client_assertion=token-of-the-pod"),
        (f"{client}AZURE_CREDENTIAL_TYPE=managed_identity\nIDENTITY_ENDPOINT=http://{INTRANET}/identity", "/identity?"),
    ]:
        company.internet.requests.clear()
        write_private("credentials", text)
        # Azurite does not implement batches of deletions with the signature of an account.
        if text.startswith(with_signature):
            back_up(company)
        else:
            _retention_deletes(company, ask)
        assert proof in repr(company.internet.requests), proof

    # An idle member notices that it may only read.
    write_private("credentials", with_signature + emulators.azure_signature("rl"))
    until("the report", lambda: "does not permit to create" in company.failing_jobs().get("backup-storage", ""))
    write_private("credentials", with_key)
    until("the end of the report", lambda: not company.failing_jobs())
    assert "sig=" not in Path("m0.log").read_text()
    restore_and_read(company, location)


def google(company: Company) -> None:
    emulators.start_google(company)
    key = rsa.generate_private_key(65537, 2048)

    def storage(request: Request) -> Response:
        token = request.headers["authorization"].removeprefix("Bearer ")
        if token != "of-the-machine":
            signed, _, signature = token.rpartition(".")
            decoded = base64.urlsafe_b64decode(signature + "==")
            key.public_key().verify(decoded, signed.encode(), padding.PKCS1v15(), hashes.SHA256())
        return emulators.google(request)

    issued = as_json({"access_token": "of-the-machine", "expires_in": 900})
    company.internet.services |= {emulators.GOOGLE: storage, INTRANET: lambda _: issued}
    company.variables |= {"GCE_METADATA_HOST": INTRANET, "GCE_METADATA_IP": INTRANET}
    company.start_members(1, "--backup-credentials-file=credentials")

    location = "gs://backups/prod"
    for text in ["{}", emulators.S3_CREDENTIALS, '{"type": "service_account"}']:
        write_private("credentials", text)
        assert "the JSON key of a service account" in company.refusal(set_command(company, location))

    pem = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    account = {"private_key": pem.decode(), "private_key_id": "1", "client_email": "a@b.iam.gserviceaccount.com"}
    write_private("credentials", json.dumps({"type": "service_account"} | account))
    assert "404" in company.refusal(set_command(company, "gs://missing"))
    turn_on(company, location)
    absent = {"x-goog-if-generation-match": "0"}
    _retention_deletes(company, lambda method, path: emulators.google(Request(method, path, absent)))
    assert INTRANET not in repr(company.internet.requests)

    write_private("credentials", '{"type": "application_default"}')
    restore_and_read(company, location)
    assert "Bearer of-the-machine" in repr(company.internet.requests)
