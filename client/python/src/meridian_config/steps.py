"""Operations that are written once, and run in a thread or on an event loop.

An operation is a generator. It yields each step that can wait in two forms, blocking and awaitable.
`complete` runs the first form, and `complete_async` the second, so the two cannot drift apart.
Like a coroutine, an operation does nothing until one of them runs it.
"""

import functools
from collections.abc import Awaitable, Callable, Generator
from typing import Any, ParamSpec, TypeVar, TypeVarTuple
from weakref import WeakKeyDictionary

P = ParamSpec("P")
T = TypeVar("T")
Arguments = TypeVarTuple("Arguments")

Steps = Generator[tuple[Callable[..., Any], Callable[..., Awaitable[Any]], tuple[Any, ...]], Any, T]

operations: WeakKeyDictionary[Callable[..., Any], Callable[..., Steps[Any]]] = WeakKeyDictionary()
"""The operation behind each method that `blocking` has created."""


def step(
    block: Callable[[*Arguments], T], wait: Callable[[*Arguments], Awaitable[T]], *arguments: *Arguments
) -> Steps[T]:
    """Calls one of two functions with the arguments."""
    result: T = yield block, wait, arguments
    return result


def complete(steps: Steps[T]) -> T:
    """Runs an operation in this thread."""
    try:
        block, _, arguments = next(steps)
        while True:
            try:
                result = block(*arguments)
            except BaseException as error:
                block, _, arguments = steps.throw(error)
            else:
                block, _, arguments = steps.send(result)
    except StopIteration as end:
        value: T = end.value
        return value


async def complete_async(steps: Steps[T]) -> T:
    """Runs an operation on the running event loop."""
    try:
        _, wait, arguments = next(steps)
        while True:
            try:
                result = await wait(*arguments)
            except BaseException as error:
                _, wait, arguments = steps.throw(error)
            else:
                _, wait, arguments = steps.send(result)
    except StopIteration as end:
        value: T = end.value
        return value


def blocking(operation: Callable[P, Steps[T]]) -> Callable[P, T]:
    """The blocking method of an operation. `awaitable` creates the other one from it."""

    @functools.wraps(operation)
    def method(*arguments: P.args, **options: P.kwargs) -> T:
        return complete(operation(*arguments, **options))

    operations[method] = operation
    return method
