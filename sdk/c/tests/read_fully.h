/* A read loop for the stream tests. Include it after expect.h and meetpoint.h. */

/* Reads until the buffer is full or the stream ends, and returns the number of bytes read. */
static size_t read_fully(const meetpoint_stream *stream, void *buffer, size_t size) {
    /* Each read clears the buffer that it is given, so a huge one would be slow. */
    const size_t max_read_bytes = 65536;
    size_t total = 0;
    size_t length = 1;

    while (total < size && length > 0) {
        size_t wanted = size - total < max_read_bytes ? size - total : max_read_bytes;
        WORKS(meetpoint_stream_read(stream, (char *)buffer + total, wanted, &length));
        total += length;
    }
    return total;
}
