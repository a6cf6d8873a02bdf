"""Prints a value, a secret and a flag, and prints them again when one of them changes."""

import time

from meridian_config import Client

shop = Client().config("shop", environment="prod")
settings = shop.document("settings").live(dict[str, int | str])
shown = ""
while True:
    flag = shop.evaluate_flag("new-basket", {"targetingKey": "ann", "team": "qa"})
    line = f"shop.py: {settings.get()} new-basket={flag['value']}"
    if line != shown:
        print(line, flush=True)
        shown = line
    time.sleep(0.1)
