/* See paths.h. */
#include "core/http/paths.h"

#include <sodium.h>

#define NUMBERS_PER_DEPTH 4096u
#define CRC_32_POLYNOMIAL 0xedb88320u

void http_target_digest(struct span spelled, uint8_t out[HTTP_DIGEST_BYTES])
{
    uint8_t digest[HTTP_DIGEST_BYTES / 2];

    crypto_generichash(digest, sizeof digest, spelled.at, spelled.bytes, NULL, 0);      /* BLAKE2b */
    text_write_hex(span_of(digest, sizeof digest), out);
}

static uint32_t extend_crc(uint32_t crc, uint8_t byte)
{
    crc ^= byte;
    for (unsigned bit = 0; bit < 8; bit++)
        crc = crc >> 1 ^ (crc & 1 ? CRC_32_POLYNOMIAL : 0);
    return crc;
}

/* A folder's number comes from the CRC-32 of the path up to its final slash. */
size_t http_folder_numbers(struct span path, unsigned out[HTTP_FOLDERS_MAX])
{
    uint32_t crc = UINT32_MAX;
    size_t count = 0;

    for (size_t at = 0; at <= path.bytes && count < HTTP_FOLDERS_MAX; at++) {
        if (at == path.bytes || path.at[at] == '/')
            out[count++] = ~crc % NUMBERS_PER_DEPTH;
        if (at < path.bytes)
            crc = extend_crc(crc, path.at[at]);
    }
    return count;
}
