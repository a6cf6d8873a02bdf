"""The hash of ``fractional-v3``: MurmurHash3 (x86, 32 bits, seed 0) of a text in CBOR."""

import struct

_MASK = 0xFFFF_FFFF


def hash_text(text: str) -> int:
    content = text.encode()
    return _murmur3(_head(len(content)) + content)


def _head(size: int) -> bytes:
    """The bytes before a text of this size (RFC 8949, section 3)."""
    if size < 24:
        return bytes((0x60 + size,))
    if size < 1 << 8:
        return bytes((0x78, size))
    return struct.pack(">BH", 0x79, size) if size < 1 << 16 else struct.pack(">BI", 0x7A, size)


def _murmur3(data: bytes) -> int:
    blocks, state = len(data) >> 2, 0
    for block in struct.unpack_from(f"<{blocks}I", data):
        block = block * 0xCC9E2D51 & _MASK
        state ^= (block << 15 | block >> 17) * 0x1B873593 & _MASK
        state = (state << 13 | state >> 19) * 5 + 0xE6546B64 & _MASK
    # An empty rest changes nothing.
    rest = int.from_bytes(data[blocks << 2 :], "little") * 0xCC9E2D51 & _MASK
    state ^= ((rest << 15 | rest >> 17) * 0x1B873593 & _MASK) ^ len(data)
    state = (state ^ state >> 16) * 0x85EBCA6B & _MASK
    state = (state ^ state >> 13) * 0xC2B2AE35 & _MASK
    return state ^ state >> 16
