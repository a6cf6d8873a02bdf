"""Variables that set the target and the cache."""

from adapter import eventually, expect
from scenario import Run, scenario
from scenarios.flag_definitions import SWITCH


@scenario(94, title="environment, region and cache as variables")
def variables(run: Run) -> None:
    store = run.open_store()
    store.put(run.limits, {"max_items": 2}, "environment/prod")
    store.put(run.limits, {"max_items": 3}, "environment/staging")
    for region, country in (("eu", "DE"), ("us", "US")):
        store.put(run.limits, {"countries": [country]}, f"region/{region}")
    store.put(f"{run.application}/flags", {"flags": {"basket": SWITCH}})
    store.put(f"{run.application}/flags", {"flags": {"basket": {"default": "on"}}}, "environment/prod")
    folder, own = run.folder("variable"), run.folder("code")
    adapter = run.adapter(environment="prod", region="eu", cache=folder)
    adapter.open(run.limits, environment=None)
    expect(adapter.value(), {"max_items": 2, "countries": ["DE"]}, "value for the variables")
    eventually(3.0, "the cache of the variable has a file", lambda: list(folder.glob("*.last")))
    adapter.open(run.limits, id="b", environment="staging", region="us", cache=str(own))
    expect(adapter.value("b"), {"max_items": 3, "countries": ["US"]}, "value for the options of the code")
    eventually(3.0, "the cache of the code has a file", lambda: list(own.glob("*.last")))
    answer = adapter.do("flag", application=run.application, name="basket", type="boolean", default=False, context={})
    expect(answer["value"], True, "flag for the variables")
