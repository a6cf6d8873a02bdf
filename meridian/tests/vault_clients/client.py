"""Reads and writes secrets with hvac, and everything that programs ask before and after."""

import os

import hvac

client = hvac.Client(url=os.environ["VAULT_ADDR"], token=os.environ["VAULT_TOKEN"], namespace=os.environ["VAULT_NAMESPACE"])
assert client.is_authenticated()
assert not hvac.Client(url=os.environ["VAULT_ADDR"], token="invalid").is_authenticated()
assert not client.sys.is_sealed()
assert client.sys.read_health_status().status_code == 200
assert client.sys.read_health_status(method="GET")["initialized"]
assert client.sys.list_mounted_secrets_engines()["data"]["secret/"]["options"]["version"] == "2"
assert client.auth.token.lookup_self()["data"]["ttl"] > 3000

kv = client.secrets.kv.v2


def read(path, version=None):
    return kv.read_secret_version(path, version, raise_on_deleted_version=False)["data"]


found = read("shop/db")
assert found["data"] == {"user": "app", "password": "second"}, found
assert found["metadata"]["version"] == kv.read_secret_metadata("shop/db")["data"]["current_version"] == 3
assert read("shop/db/password", 1)["data"] == {"value": "first"}
assert list(kv.read_secret_metadata("shop/db/password")["data"]["versions"]) == ["1", "2"]
assert kv.list_secrets("shop")["data"]["keys"] == ["db"]

for call, expected in [
    (lambda: read("shop/db/password", 9), hvac.exceptions.InvalidPath),
    (lambda: read("other/db"), hvac.exceptions.Forbidden),
    (lambda: read("shop/db", 1), hvac.exceptions.InvalidRequest),
    (lambda: client.secrets.kv.v1.read_secret("shop/db"), hvac.exceptions.InvalidPath),
    (lambda: kv.create_or_update_secret("shop/db", {"a": "b"}), hvac.exceptions.Forbidden),
]:
    try:
        call()
    except expected:
        continue
    raise AssertionError(f"no {expected.__name__}")

assert client.list("secret/metadata/shop")["data"]["keys"] == ["db"]
with open(os.environ["JWT_FILE"]) as file:
    jwt = file.read()
assert client.auth.jwt.jwt_login("shop", jwt)["auth"]["policies"] == ["job"]
client.auth.kubernetes.login("shop", jwt)
assert kv.create_or_update_secret("hvac/db", {"user": "app", "port": 5432}, cas=0)["data"]["version"] == 1
kv.patch("hvac/db", {"user": "new"})
assert read("hvac/db")["data"] == {"user": "new", "port": 5432}
kv.delete_latest_version_of_secret("hvac/db")
assert read("hvac/db")["metadata"]["deletion_time"]
kv.delete_metadata_and_all_versions("hvac/db")
client.logout(revoke_token=True)
