"""Live values, settings and the client for tests, without a cluster."""

import asyncio
import logging
import os
import pickle
import tempfile
import unittest
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import patch

import meridian_config as meridian
from meridian_config.connection import proxy_of
from meridian_config.settings import Endpoint, instance_name


@dataclass(frozen=True)
class Limits:
    max_items: int


class LiveValues(unittest.TestCase):
    def setUp(self) -> None:
        logging.disable()
        self.addCleanup(logging.disable, logging.NOTSET)

    def test_local(self) -> None:
        limits = meridian.Live.local(Limits(1))
        seen: list[Limits] = []
        stop = limits.on_change(seen.append)
        limits.set_local(Limits(2))
        stop()
        limits.set_local(Limits(3))
        self.assertEqual((seen, limits.get()), ([Limits(2)], Limits(3)))

    def test_changes_are_iterable(self) -> None:
        limits = meridian.Live.local(1)

        async def follow() -> list[int]:
            seen = []
            asyncio.get_running_loop().call_later(0.01, limits.set_local, 2)
            async for value in limits.changes():
                seen.append(value)
                if value == 3:
                    break
                limits.set_local(value + 1)
            return seen

        self.assertEqual(asyncio.run(follow()), [2, 3])

    def test_the_fake_client_parses_and_checks(self) -> None:
        client = meridian.FakeClient({"checkout/limits": {"max_items": 1}}, secrets={"checkout/db": "s3cret"})
        document = client.config("checkout", environment="prod").document("limits")

        def check(limits: Limits) -> None:
            if limits.max_items > 10:
                raise ValueError("too many")

        limits = document.live(Limits, check=check)
        seen: list[int] = []
        limits.on_change(lambda value: seen.append(value.max_items))
        client.set_document("checkout/limits", {"max_items": 2})
        client.set_document("checkout/limits", {"max_items": 11})
        self.assertEqual((limits.get().max_items, seen), (2, [2]))
        rejected = limits.status().rejected
        self.assertEqual(rejected and rejected.reason, "too many")
        client.set_document("checkout/limits", {"max_items": 2})
        self.assertIsNone(limits.status().rejected)
        self.assertEqual(document.get(), {"max_items": 2})

        secret = client.secret_get("checkout/db")
        self.assertEqual(secret.text(), "s3cret")
        self.assertNotIn("s3cret", repr(secret))
        with self.assertRaises(meridian.NotFound):
            client.secret_get("checkout/other")
        client.fail_with(meridian.Unavailable("away", code="UNAVAILABLE"))
        self.assertEqual(limits.status().state, meridian.State.STALE)
        with self.assertRaises(meridian.Unavailable):
            document.get()

    def test_an_unusable_document_does_not_open(self) -> None:
        client = meridian.FakeClient({"checkout/limits": {"max_items": "confidential"}})
        document = client.config("checkout").document("limits")
        with self.assertRaises(meridian.InvalidDocument) as caught:
            document.live(Limits)
        self.assertEqual(
            str(caught.exception), "checkout/limits was rejected at /max_items: expected an integer, found a text"
        )
        self.assertEqual(document.live(Limits, default=Limits(5)).get(), Limits(5))

    def test_secrets_flags_and_keys_of_the_fake_client_change(self) -> None:
        client = meridian.FakeClient(secrets={"shop/db": "a"}, flags={"basket": True}, keys={"jobs/1": "waiting"})
        seen: list[object] = []
        client.secret_live("shop/db").on_change(lambda secret: seen.append(secret.text()))
        jobs = client.kv.watch_prefix("jobs/", on_change=lambda batch: seen.extend(one.value for one in batch.events))
        client.set_secret("shop/db", "b")
        with client.kv.register("jobs/2", "mine"):
            self.assertEqual(jobs.snapshot().texts(), {"jobs/1": "waiting", "jobs/2": "mine"})
        self.assertEqual(seen, [b"waiting", "b", b"mine", None])
        [job] = client.kv.list("jobs/")
        self.assertFalse(client.kv.compare_and_swap(job.key, 0, "running"))
        self.assertTrue(client.kv.compare_and_swap(job.key, job.revision, "running"))
        self.assertEqual(client.kv.delete_prefix("jobs/"), 1)
        with self.assertRaises(meridian.NotFound):
            client.secret_live("shop/other")
        shop = client.config("shop")
        self.assertEqual((shop.flag("basket", False), shop.flag("basket", 3), shop.flag("other", 3)), (True, 3, 3))
        client.set_flag("basket", False)
        self.assertIs(shop.evaluate_flag("basket", {})["value"], False)

    def test_a_default_keeps_its_state_and_says_why(self) -> None:
        client = meridian.FakeClient({"shop/limits": {"max_items": "many"}})
        for name, code in (("limits", "INVALID_DOCUMENT"), ("other", "NOT_FOUND")):
            limits = client.config("shop").document(name).live(Limits, default=Limits(1))
            trouble = limits.status().trouble
            self.assertEqual((limits.status().state, trouble and trouble.code), ("from-default", code))
            client.set_document(f"shop/{name}", {"max_items": 2})
            self.assertEqual((limits.status().state, limits.status().trouble), ("connected", None))

    def test_unknown_options_name_the_known_ones(self) -> None:
        client: Any = meridian.FakeClient()
        with self.assertRaisesRegex(TypeError, "'env'; it has application, environment, region"):
            client.config("shop", env="prod")

    def test_former_names_still_work(self) -> None:
        client = meridian.FakeClient({"shop/limits": 1})
        limits = client.config("shop").document("limits").live(int)
        with self.assertWarns(DeprecationWarning):
            client.forget(limits)
        client.set_document("shop/limits", 2)
        self.assertEqual(limits.get(), 1)

    def test_errors_can_be_sent_to_other_processes(self) -> None:
        for error in (meridian.NotFound("gone", code="GONE", status=404), meridian.InvalidDocument("a.b[1]", "wrong")):
            copy = pickle.loads(pickle.dumps(error))
            self.assertEqual((type(copy), str(copy), vars(copy)), (type(error), str(error), vars(error)))
        self.assertEqual(copy.pointer, "/a/b/1")


class Settings(unittest.TestCase):
    def test_endpoints(self) -> None:
        self.assertEqual(str(Endpoint.parse("m1.example")), "http://m1.example:80")
        self.assertEqual(str(Endpoint.parse("https://[::1]:443/")), "https://[::1]:443")
        self.assertEqual(str(Endpoint.parse("https://gateway/meridian/")), "https://gateway:443/meridian")
        self.assertEqual(str(Endpoint.parse("unix:///run/agent.sock")), "unix:/run/agent.sock")
        for wrong in ("ftp://a", "http://", "http://a:b", "http://a/path?query", "unix:relative"):
            with self.subTest(wrong), self.assertRaises(ValueError):
                Endpoint.parse(wrong)
        with self.assertRaises(ValueError) as caught:
            Endpoint.parse("http://ann:s3cret@host:2379")
        self.assertNotIn("s3cret", str(caught.exception))
        self.assertEqual([one.host for one in meridian.Client("a:1, b:2,")._session.settings.endpoints], ["a", "b"])

    def test_a_token_has_one_line_and_is_never_printed(self) -> None:
        self.assertEqual(meridian.Client(token="s3cret\n")._session.settings.current_token(), "s3cret")
        with self.assertRaises(ValueError) as caught:
            meridian.Client(token="s3cret\nother")
        self.assertNotIn("s3cret", str(caught.exception))

    def test_code_wins_over_variables(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder) / "token"
            file.write_text("from-file\n")
            variables = {
                "MERIDIAN_TOKEN_FILE": str(file),
                "MERIDIAN_ENDPOINTS": "a:1,b:2",
                "MERIDIAN_INSTANCE": "web 1",
            }
            with patch.dict(os.environ, variables):
                settings = meridian.Client()._session.settings
                self.assertEqual(settings.current_token(), "from-file")
                self.assertEqual([endpoint.port for endpoint in settings.endpoints], [1, 2])
                self.assertEqual(settings.instance, "web-1")
                self.assertEqual(meridian.Client(token="own")._session.settings.current_token(), "own")
                self.assertEqual(
                    meridian.Client(token="own", token_file=file)._session.settings.current_token(), "from-file"
                )
                file.write_text("replaced")
                self.assertEqual(settings.current_token(), "replaced")

    def test_exceptions_from_the_proxy(self) -> None:
        cases = {
            "*": ("m1.example.com", None),
            "other.test, Example.com": ("m1.example.com", "m1.counterexample.com"),
            ".example.com": ("example.com", "example.org"),
            "*.example.com:2379": ("m1.example.com", "example.org"),
            "example.com:443,10.1.2.3": ("10.1.2.3", "example.com"),
            "10.0.0.0/8": ("10.1.2.3", "11.1.2.3"),
            "2.3,fd00::/8": ("[fd00::1]", "10.1.2.3"),
            "[fd00::1]:2379": ("[fd00:0::1]", "[fd00::2]"),
            "": ("127.0.0.2", "127.example.com"),
        }
        for exceptions, (direct, proxied) in cases.items():
            variables = {"HTTPS_PROXY": "http://proxy.test:3128", "NO_PROXY": exceptions}
            with self.subTest(exceptions), patch.dict(os.environ, variables, clear=True):
                self.assertIsNone(proxy_of(Endpoint.parse(f"https://{direct}:2379")))
                self.assertTrue(proxied is None or proxy_of(Endpoint.parse(f"https://{proxied}:2379")))

    def test_names_of_instances(self) -> None:
        self.assertEqual(instance_name("-Ann's Laptop"), "Ann-s-Laptop")


if __name__ == "__main__":
    unittest.main()
