"""Gives each blocking call an asyncio variant: `volume.commit()` and `await volume.commit.aio()`.

The variant runs the call in the event loop's thread pool, so that it does not block the loop.
"""

from __future__ import annotations

import asyncio
import functools
from collections.abc import AsyncIterator, Iterator
from typing import TYPE_CHECKING, Any, Callable, Generic, TypeVar, cast

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec

    P = ParamSpec("P")
else:
    P = TypeVar("P")  # all that a class needs while it runs
R = TypeVar("R")

_END = object()


class Call(Generic[P, R]):
    """A function with its asyncio variant `aio`."""

    def __init__(self, function: Callable[P, R]) -> None:
        self._function = function
        functools.update_wrapper(self, function)

    def __call__(self, *args: P.args, **options: P.kwargs) -> R:
        return self._function(*args, **options)

    async def aio(self, *args: P.args, **options: P.kwargs) -> R:
        return await asyncio.to_thread(self._function, *args, **options)


class IteratorCall(Generic[P, R]):
    """A generator function with its variant `aio` for `async for`."""

    def __init__(self, function: Callable[P, Iterator[R]]) -> None:
        self._function = function
        functools.update_wrapper(self, function)

    def __call__(self, *args: P.args, **options: P.kwargs) -> Iterator[R]:
        return self._function(*args, **options)

    async def aio(self, *args: P.args, **options: P.kwargs) -> AsyncIterator[R]:
        things = self._function(*args, **options)
        while (thing := await asyncio.to_thread(lambda: next(things, _END))) is not _END:
            yield cast("R", thing)


class method(Generic[P, R]):
    """Gives a method an asyncio variant."""

    def __init__(self, function: Callable[Concatenate[Any, P], R]) -> None:
        self.__wrapped__ = function
        self.__doc__ = function.__doc__

    def __get__(self, instance: Any, _owner: Any = None) -> Call[P, R]:
        return Call(
            cast(
                "Callable[P, R]",
                functools.partial(self.__wrapped__, instance) if instance is not None else self.__wrapped__,
            )
        )


class iterator_method(Generic[P, R]):
    """Gives a generator method an asyncio variant."""

    def __init__(self, function: Callable[Concatenate[Any, P], Iterator[R]]) -> None:
        self.__wrapped__ = function
        self.__doc__ = function.__doc__

    def __get__(self, instance: Any, _owner: Any = None) -> IteratorCall[P, R]:
        return IteratorCall(
            cast(
                "Callable[P, Iterator[R]]",
                functools.partial(self.__wrapped__, instance) if instance is not None else self.__wrapped__,
            )
        )
