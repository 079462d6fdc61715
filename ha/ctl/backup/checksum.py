"""The CRC-32 of a backup's files. ISA-L, which is installed with the broker, computes it several times faster than zlib."""

import ctypes
import functools
import typing
import zlib


@functools.cache
def _fast_function() -> typing.Callable[..., int] | None:
    try:
        function = ctypes.CDLL("libisal.so.2").crc32_gzip_refl
    except (OSError, AttributeError):
        return None
    function.argtypes, function.restype = (ctypes.c_uint32, ctypes.c_void_p, ctypes.c_uint64), ctypes.c_uint32
    return function


def crc32(block: memoryview, crc: int) -> int:
    """Returns the same as zlib.crc32()."""
    function = _fast_function()
    if not function or block.readonly or not block:     # ctypes reveals only the address of a writable buffer.
        return zlib.crc32(block, crc)
    return function(crc, ctypes.byref(ctypes.c_char.from_buffer(block)), block.nbytes)
