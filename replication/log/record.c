#include <isa-l/crc.h>
#include <limits.h>

#include "base/hash.h"
#include "replication/log/log_internal.h"
#include "replication/sys/flipped_bit.h"

enum {
    LOCATOR_AT = 10,
    LOCATOR_POLYNOMIAL = 0x8bb7,
    CORRECTED_SIZE_MAX = 16 << 20, /* bytes; more than any entry that a leader writes */
};

static uint16_t locator(const uint8_t *at, uint32_t payload)
{
    return payload ? crc16_t10dif(0, at + RECORD_HEADER_SIZE, payload) : 0;
}

static uint32_t checksum(const uint8_t *at, uint32_t payload)
{
    return (uint32_t)hash_bytes(at + 4, RECORD_HEADER_SIZE - 4 + payload, 0);
}

void record_put_header(uint8_t *at, const struct record *r, uint64_t index)
{
    memset(at, 0, RECORD_HEADER_SIZE);
    memcpy(at + 4, &r->size, 4);
    at[8] = r->kind;
    at[9] = r->type;
    memcpy(at + 12, &r->group, 4);
    memcpy(at + 16, &r->lsn, 8);
    memcpy(at + 24, &index, 8);
    memcpy(at + 32, &r->term, 8);
}

void record_put_locator(uint8_t *at, uint32_t payload)
{
    uint16_t crc = locator(at, payload);
    memcpy(at + LOCATOR_AT, &crc, sizeof crc);
}

void record_seal(uint8_t *at, uint32_t payload)
{
    uint32_t sum = checksum(at, payload);
    memcpy(at, &sum, 4);
}

bool record_read(struct slice bytes, struct record *r, struct slice *payload)
{
    if (bytes.size < RECORD_HEADER_SIZE) return false;
    uint32_t sum;
    *r = (struct record){0};
    memcpy(&sum, bytes.data, 4);
    memcpy(&r->size, bytes.data + 4, 4);
    if (r->size > bytes.size - RECORD_HEADER_SIZE || sum != checksum(bytes.data, r->size)) return false;
    r->kind = bytes.data[8];
    r->type = bytes.data[9];
    memcpy(&r->group, bytes.data + 12, 4);
    memcpy(&r->lsn, bytes.data + 16, 8);
    memcpy(&r->index, bytes.data + 24, 8);
    memcpy(&r->term, bytes.data + 32, 8);
    *payload = slice_of(bytes.data + RECORD_HEADER_SIZE, r->size);
    return true;
}

static bool try_bit(struct slice record, uint8_t *byte, size_t bit)
{
    struct record r;
    struct slice payload;
    *byte ^= (uint8_t)(1u << bit % CHAR_BIT);
    if (record_read(record, &r, &payload)) return true;
    *byte ^= (uint8_t)(1u << bit % CHAR_BIT);
    return false;
}

/* A CRC is linear, so its error names one bit in 65,535, and the checksum decides among those. Trying every bit of a
 * large record would take hours, and could satisfy a checksum of 32 bits by chance. */
uint8_t *record_correct(uint8_t *at, size_t available)
{
    uint32_t size;
    uint16_t stored;
    struct slice bytes = slice_of(at, available);
    for (size_t bit = 0; bit < (size_t)RECORD_HEADER_SIZE * CHAR_BIT; bit++)
        if (try_bit(bytes, at + bit / CHAR_BIT, bit)) return at + bit / CHAR_BIT;
    memcpy(&size, at + 4, sizeof size);
    memcpy(&stored, at + LOCATOR_AT, sizeof stored);
    if (size > available - RECORD_HEADER_SIZE || size > CORRECTED_SIZE_MAX) return NULL;
    bool tries_all = !stored && size <= FLIPPED_BIT_SIZE_MAX; /* Version 1.0 and clusters write no locator. */
    uint16_t error = stored ^ locator(at, size), error_of_bit = LOCATOR_POLYNOMIAL;
    for (size_t bit = 0; bit < (size_t)size * CHAR_BIT; bit++) {
        uint8_t *byte = at + RECORD_HEADER_SIZE + size - 1 - bit / CHAR_BIT;
        if ((tries_all || error_of_bit == error) && try_bit(bytes, byte, bit)) return byte;
        error_of_bit = (uint16_t)(error_of_bit << 1 ^ (error_of_bit >> 15 ? LOCATOR_POLYNOMIAL : 0));
    }
    return NULL;
}
