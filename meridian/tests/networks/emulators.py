"""The storage of three clouds, under the names of the real services. Each has the bucket `backups`."""

import base64
import hmac
import json
import os
import re
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlencode

from company import Company, write_private
from internet import Request, Response, send

PROGRAMS = Path(__file__).resolve().parents[3] / "target/emulators"

S3_LOCATION = "s3://backups/prod?region=cn-north-1"
S3_CREDENTIALS = "[default]\naws_access_key_id = a\naws_secret_access_key = b\n"
AZURE = "company.blob.core.windows.net"
AZURE_KEY = base64.b64encode(b"the key of the storage account").decode()
GOOGLE = "storage.googleapis.com"

# The name of a part that belongs to no backup. Lists show it as old, so that retention deletes it.
ORPHAN = "0" * 64


def install() -> None:
    if not (PROGRAMS / "node_modules/.bin/azurite-blob").exists():
        subprocess.run(["npm", "install", "--silent", "--prefix", str(PROGRAMS), "azurite@3.35.0"], check=True)
    if not (PROGRAMS / "fake-gcs-server").exists():
        variables = os.environ | {"GOBIN": str(PROGRAMS), "CGO_ENABLED": "0"}
        subprocess.run(["go", "install", "github.com/fsouza/fake-gcs-server@v1.52.3"], env=variables, check=True)


def _with_old_orphan(response: Response) -> Response:
    # The days of the week repeat after 28 years.
    year = re.compile(rb"(%s</.*?<Last-?Modified>[^<]*?)(\d{4})" % ORPHAN.encode())
    return replace(response, body=year.sub(lambda found: b"%s%d" % (found[1], int(found[2]) - 28), response.body))


def start_s3(company: Company) -> str:
    company.start("moto", [sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", "25000"]).wait_for_port(25000)

    def service(request: Request) -> Response:
        # The emulator would take the host in China for the name of a bucket.
        return send(replace(request, headers=request.headers | {"host": "localhost"}), "127.0.0.1", 25000)

    host = "s3.cn-north-1.amazonaws.com.cn"
    assert service(Request("PUT", "/backups")).status == 200
    company.internet.services[host] = service
    write_private("credentials", S3_CREDENTIALS)
    return S3_LOCATION


def azure_signature(permissions: str = "rwdlac") -> str:
    """A shared access signature for the account."""
    fields = {"sp": permissions, "ss": "b", "srt": "sco", "st": "", "se": "2099-01-01", "sip": "", "spr": "https"}
    fields["sv"] = "2019-12-12"
    signed = "\n".join(["company", *fields.values(), ""]).encode()
    fields["sig"] = base64.b64encode(hmac.digest(base64.b64decode(AZURE_KEY), signed, "sha256")).decode()
    return urlencode({name: value for name, value in fields.items() if value})


def azure(request: Request) -> Response:
    return _with_old_orphan(send(request, AZURE, 25001, tls=True))


def start_azure(company: Company) -> None:
    command = [str(PROGRAMS / "node_modules/.bin/azurite-blob"), "--blobHost", "127.0.0.1", "--blobPort", "25001"]
    command += ["--cert", "server.pem", "--key", "server.key", "--oauth", "basic"]
    command += ["--inMemoryPersistence", "--disableTelemetry"]
    company.start("azurite", command, AZURITE_ACCOUNTS=f"company:{AZURE_KEY}").wait_for_port(25001)
    assert azure(Request("PUT", f"/backups?restype=container&{azure_signature()}")).status == 201
    company.internet.services[AZURE] = azure


def google(request: Request) -> Response:
    """The emulator lists and reads with Google's XML API, but writes only with the JSON API. Writes are translated."""
    bucket, _, name = request.path[1:].partition("/")
    if request.method == "PUT":
        generation = request.headers["x-goog-if-generation-match"]
        path = f"/upload/storage/v1/b/{bucket}/o?uploadType=multipart&name={name}&ifGenerationMatch={generation}"
        body = b"--boundary\r\n\r\n{}\r\n--boundary\r\n\r\n%s\r\n--boundary--" % request.body
        headers = {"content-type": "multipart/related; boundary=boundary"}
        created = send(Request("POST", path, headers, body), "127.0.0.1", 25002)
        return Response(200, b"", {"etag": json.loads(created.body)["etag"]}) if created.status == 200 else created
    if request.method == "DELETE":
        return send(Request("DELETE", f"/storage/v1/b/{bucket}/o/{name}"), "127.0.0.1", 25002)
    if request.path == "/batch/storage/v1":
        return send(replace(request, headers={"content-type": request.headers["content-type"]}), "127.0.0.1", 25002)
    return _with_old_orphan(send(replace(request, headers={"host": GOOGLE}), "127.0.0.1", 25002))


def start_google(company: Company) -> None:
    options = ["-scheme=http", "-host=127.0.0.1", "-port=25002", "-backend=memory", f"-public-host={GOOGLE}"]
    company.start("gcs", [str(PROGRAMS / "fake-gcs-server"), *options]).wait_for_port(25002)
    assert send(Request("POST", "/storage/v1/b", body=b'{"name": "backups"}'), "127.0.0.1", 25002).status == 200
