/* crc32c: the CRC-32C (RFC 3720, B.4), with the instructions of x86-64 or AArch64. It detects accidental
 * damage only: anybody can construct other data with the same CRC. Any thread. */
#ifndef S3_CRC32C_H
#define S3_CRC32C_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Whether this CPU has the instructions. Without them, the CRC would not be much faster than a hash. */
bool s3_crc32c_is_supported(void);

/* Returns the CRC of a message after n more bytes. That of the empty message is 0. The CPU must be
 * supported. */
uint32_t s3_crc32c_add(uint32_t crc, const uint8_t *data, size_t n);

#define S3_CRC32C_BLOCK_SIZE ((size_t)1 << 20)
/* The same for S3_CRC32C_BLOCK_SIZE more bytes, of which only their own CRC is needed. */
uint32_t s3_crc32c_add_block(uint32_t crc, uint32_t block_crc);

#endif
