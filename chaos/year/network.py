"""The network between the hosts: distance for the members, and one address for clients that accept only one."""

import asyncio
import contextlib
import threading
from collections.abc import Callable, Sequence

# Chunks in flight in one direction of a connection. Beyond that the sender waits, as with a full TCP window.
_CHUNKS_MAX = 4096


class Network:
    """Passes TCP connections on, in a thread of its own."""

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def forward(self, port: int, targets: Callable[[], Sequence[int]], delay_seconds: float = 0.0) -> None:
        """Connects each client of a port to the first target that accepts it, with a delay in each direction."""

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            for target in targets():
                try:
                    far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target)
                except OSError:
                    continue
                await asyncio.gather(
                    _carry(reader, far_writer, delay_seconds), _carry(far_reader, writer, delay_seconds)
                )
                return
            writer.close()

        asyncio.run_coroutine_threadsafe(asyncio.start_server(serve, "127.0.0.1", port), self._loop).result()


async def _carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay_seconds: float) -> None:
    """Delays each chunk by the same time, so the delay does not limit the throughput."""
    clock = asyncio.get_running_loop().time
    in_flight: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(_CHUNKS_MAX)

    async def receive() -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 16):
                await in_flight.put((clock() + delay_seconds, data))
        await in_flight.put((clock() + delay_seconds, b""))

    receiving = asyncio.create_task(receive())
    with contextlib.suppress(OSError):
        while True:
            due, data = await in_flight.get()
            await asyncio.sleep(due - clock())
            if not data:
                break
            writer.write(data)
            await writer.drain()
    receiving.cancel()
    writer.close()
