/* Ranges of an encrypted object that anybody may have edited. The input chooses the size, the range and the edits. */
#include "encrypted_object.h"

#define NUMBER_SIZE ((size_t)3)

struct input {
    const uint8_t *data;
    size_t n;
};

/* A position near the start of one of the first four segments, or anywhere within them. */
static size_t take_position(struct input *input, size_t segment_size)
{
    const uint8_t *bytes = input->data;
    if (input->n < NUMBER_SIZE)
        return 0;
    input->data += NUMBER_SIZE;
    input->n -= NUMBER_SIZE;
    return (bytes[0] & 3u) * segment_size + ((bytes[0] & 4) != 0 ? 0 : (size_t)bytes[1] * 257) + bytes[2];
}

/* Truncates the object, copies a part of it to another place, or appends the rest of the input. */
static void edit(struct replica_buffer *object, struct input *input)
{
    const size_t to = take_position(input, NODE_BUCKET_SEGMENT_SIZE),
                 from = take_position(input, NODE_BUCKET_SEGMENT_SIZE),
                 n = take_position(input, NODE_BUCKET_SEGMENT_SIZE);
    if (n == 0 && to <= object->size) {
        object->size = to;
    } else if (to + n <= object->size && from + n <= object->size) {
        memmove(object->data + to, object->data + from, n);
    } else {
        replica_buffer_append(object, input->data, input->n);
        input->n = 0;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static uint8_t zeros[5 * NODE_BUCKET_PLAIN_SIZE];
    struct input input = {data, n};
    struct replica_buffer plain = {.data = zeros, .size = take_position(&input, NODE_BUCKET_PLAIN_SIZE)};
    struct replica_buffer original = encrypted_object_make(&plain, 1), object = {.size = 0};
    const size_t offset = take_position(&input, NODE_BUCKET_PLAIN_SIZE),
                 size = 1 + take_position(&input, NODE_BUCKET_PLAIN_SIZE),
                 step = 100 + take_position(&input, NODE_BUCKET_SEGMENT_SIZE);
    replica_buffer_append(&object, original.data, original.size);
    while (input.n >= NUMBER_SIZE)
        edit(&object, &input);
    (void)encrypted_object_read(&TEST_SECRET, &object, &plain, (struct node_bucket_range){offset, size},
                                step);
    const struct encrypted_object_reading whole =
        encrypted_object_read(&TEST_SECRET, &object, &plain, (struct node_bucket_range){0, 0}, step);
    assert((whole.verdict == NODE_BUCKET_AUTHENTIC) ==
           (replica_bytes_compare(object.data, object.size, original.data, original.size) == 0));
    replica_buffer_close(&original);
    replica_buffer_close(&object);
    return 0;
}
