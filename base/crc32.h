/* The CRC-32 of gzip and zlib, computed by ISA-L with the processor's vector instructions. */
#ifndef WARREN_BASE_CRC32_H
#define WARREN_BASE_CRC32_H

#include <isa-l/crc.h>
#include <stddef.h>

/* Continues `crc`, which is 0 for the first bytes. */
static inline uint32_t crc32_add(uint32_t crc, const void *data, size_t size)
{
    return crc32_gzip_refl(crc, data, size);
}

#endif
