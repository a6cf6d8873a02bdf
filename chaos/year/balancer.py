"""One address for clients that accept only one.

It ends TLS itself, because the certificate of a member names only its own host.
"""

import asyncio
import contextlib
import ssl
import threading

from hosts import CLIENT_PORT, Site

_PORT = 21200
URL = f"https://localhost:{_PORT}"


def start(site: Site) -> None:
    """Connects each client to the first member that accepts it, in a thread of its own."""
    site.copy_authority()
    site.shell(f"meridian certificate member localhost --directory {site.identity}")
    to_clients = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    to_clients.load_cert_chain(site.identity / "localhost.pem", site.identity / "localhost-key.pem")
    to_members = ssl.create_default_context(cafile=site.authority)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        for host in site.members:
            try:
                far_reader, far_writer = await asyncio.open_connection(host.domain, CLIENT_PORT, ssl=to_members)
            except OSError:
                continue
            await asyncio.gather(_copy(reader, far_writer), _copy(far_reader, writer))
            return
        writer.close()

    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    asyncio.run_coroutine_threadsafe(asyncio.start_server(serve, "127.0.0.1", _PORT, ssl=to_clients), loop).result()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()
    writer.close()
