/* Tests dial, listen, their streams and close reasons.
 *
 *     dial URL TOKEN */
#include <pthread.h>

#include "expect.h"
#include "meetpoint.h"
#include "read_fully.h"

/* This exceeds the receive budget of the nodes, so a write blocks until the peer reads. */
#define PAYLOAD_BYTES 4000000

/* Makes a call that can never complete, with a short timeout. */
#define TIMES_OUT(part, call)                   \
    do {                                        \
        meetpoint_set_timeout(50);              \
        FAILS(MEETPOINT_TIMEOUT, part, call);   \
        EXPECT(meetpoint_error_is_transient()); \
        meetpoint_set_timeout(PATIENCE);        \
    } while (0)

static const char *url;
static const char *token;
static meetpoint_node *client;
static meetpoint_node *server;
static meetpoint_listener *listener;

static unsigned char payload[PAYLOAD_BYTES];
static unsigned char received[PAYLOAD_BYTES + 1];

typedef struct {
    meetpoint_stream *dialed;
    meetpoint_stream *accepted;
} stream_pair;

static meetpoint_node *start(const char *name) {
    const char *settings[] = {
        "server", url, "join_token", token, "name", name,
        "receive_budget_per_peer", "1048576", "queue_connections", "true", NULL};
    meetpoint_node *node;
    WORKS(meetpoint_node_start(settings, &node));
    return node;
}

static stream_pair open_pair(void) {
    stream_pair pair;
    WORKS(meetpoint_node_dial_when_present(client, "server", "test", &pair.dialed));
    WORKS(meetpoint_listener_accept(listener, &pair.accepted));
    return pair;
}

static void free_pair(stream_pair pair) {
    meetpoint_stream_free(pair.dialed);
    meetpoint_stream_free(pair.accepted);
}

static pthread_t spawn(void *(*function)(void *), void *argument) {
    pthread_t thread;
    EXPECT(!pthread_create(&thread, NULL, function, argument));
    return thread;
}

static void expect_payload(const meetpoint_stream *stream) {
    EXPECT(read_fully(stream, received, sizeof received) == sizeof payload);
    EXPECT(!memcmp(received, payload, sizeof payload));
}

static void invalid_arguments_are_rejected(void) {
    meetpoint_stream *stream;
    meetpoint_listener *other;
    size_t length;

#define REJECTS_NULL(call) FAILS(MEETPOINT_ARGUMENT, "is a null pointer", call)
    REJECTS_NULL(meetpoint_node_dial(NULL, "server", "test", &stream));
    REJECTS_NULL(meetpoint_node_dial(client, "server", NULL, &stream));
    REJECTS_NULL(meetpoint_node_dial_when_present(client, "server", "test", NULL));
    REJECTS_NULL(meetpoint_node_listen(NULL, "test", &other));
    REJECTS_NULL(meetpoint_listener_accept(listener, NULL));
    REJECTS_NULL(meetpoint_listener_close(NULL));
    REJECTS_NULL(meetpoint_stream_read(NULL, received, 1, &length));
    REJECTS_NULL(meetpoint_stream_write(NULL, "x", 1));
    REJECTS_NULL(meetpoint_stream_shutdown(NULL));
    REJECTS_NULL(meetpoint_stream_abort(NULL));

    EXPECT(!meetpoint_stream_connection(NULL) && !meetpoint_connection_peer_close(NULL, NULL));
    EXPECT(!meetpoint_stream_close_reason(NULL) && !meetpoint_connection_close_reason(NULL));
    EXPECT(!meetpoint_close_reason_name(MEETPOINT_REASON_NONE) && !meetpoint_close_reason_name(-1));
    EXPECT(!meetpoint_close_reason_name(1000) && !meetpoint_close_reason_is_transient(1000));
    meetpoint_stream_free(NULL);
    meetpoint_listener_free(NULL);

    FAILS(MEETPOINT_ARGUMENT, "invalid service name", meetpoint_node_dial(client, "server", "", &stream));
    FAILS(MEETPOINT_ARGUMENT, "already listening", meetpoint_node_listen(server, "test", &other));
    EXPECT(!meetpoint_error_is_transient() && !meetpoint_error_close_reason());
}

static void failed_attempts_report_their_cause(void) {
    meetpoint_stream *stream;
    meetpoint_connection *connection;

    FAILS(MEETPOINT_REFUSED, "peer_offline", meetpoint_node_dial(client, "nobody", "test", &stream));
    EXPECT(meetpoint_error_is_transient() && !strcmp(meetpoint_error_code(), "peer_offline"));
    EXPECT(meetpoint_node_dial(client, "server", "other", &stream) == MEETPOINT_PROTOCOL_NOT_ACCEPTED);

    TIMES_OUT("while waiting for", meetpoint_node_dial_when_present(client, "nobody", "test", &stream));
    TIMES_OUT("while waiting for", meetpoint_node_connect_when_present(client, "nobody", &connection));
}

static void max_peers_is_enforced_and_counted(void) {
    const char *settings[] = {"server", url, "join_token", token, "name", "hub", "max_peers", "1", NULL};
    meetpoint_node *hub;
    meetpoint_stream *stream;
    stream_pair pair;
    char name[MEETPOINT_LIMIT_NAME_SIZE];
    uint64_t count;

    WORKS(meetpoint_node_start(settings, &hub));
    WORKS(meetpoint_node_dial(hub, "server", "test", &pair.dialed));
    WORKS(meetpoint_listener_accept(listener, &pair.accepted));
    FAILS(MEETPOINT_REFUSED, "max_peers", meetpoint_node_dial(hub, "client", "test", &stream));

    WORKS(meetpoint_node_limits_reached(hub, 0, name, sizeof name, &count));
    EXPECT(!strcmp(name, "max_peers") && count > 0);
    WORKS(meetpoint_node_limits_reached(hub, 1, name, sizeof name, &count));
    EXPECT(!name[0] && !count);
    FAILS(MEETPOINT_ARGUMENT, "too small", meetpoint_node_limits_reached(hub, 0, name, 2, &count));

    free_pair(pair);
    WORKS(meetpoint_node_leave(hub));
    meetpoint_node_free(hub);
}

static void timeouts_lose_nothing(void) {
    meetpoint_stream *stream;
    size_t length;
    TIMES_OUT("timed out", meetpoint_listener_accept(listener, &stream));

    stream_pair pair = open_pair();
    TIMES_OUT("timed out", meetpoint_stream_read(pair.accepted, received, 1, &length));
    TIMES_OUT("timed out", meetpoint_stream_write(pair.dialed, payload, sizeof payload));
    meetpoint_stream_free(pair.dialed);

    expect_payload(pair.accepted);
    meetpoint_stream_free(pair.accepted);
}

static void *write_payload(void *stream) {
    WORKS(meetpoint_stream_write(stream, payload, sizeof payload));
    WORKS(meetpoint_stream_shutdown(stream));
    FAILS(MEETPOINT_STREAM, "closed", meetpoint_stream_write(stream, "x", 1));
    return NULL;
}

static void *echo(void *stream) {
    char buffer[16384];
    size_t length;
    while ((length = read_fully(stream, buffer, sizeof buffer)) > 0) {
        WORKS(meetpoint_stream_write(stream, buffer, length));
    }

    WORKS(meetpoint_stream_shutdown(stream));
    return NULL;
}

static void one_thread_reads_while_another_writes(void) {
    stream_pair pair = open_pair();
    const meetpoint_connection *connection = meetpoint_stream_connection(pair.accepted);
    EXPECT(!strcmp(meetpoint_connection_peer(connection), meetpoint_node_id(client)));

    pthread_t writing = spawn(write_payload, pair.dialed);
    pthread_t echoing = spawn(echo, pair.accepted);
    expect_payload(pair.dialed);

    EXPECT(!pthread_join(writing, NULL) && !pthread_join(echoing, NULL));
    free_pair(pair);
}

static void *read_until_aborted(void *stream) {
    char byte;
    size_t length;
    EXPECT(meetpoint_stream_read(stream, &byte, 1, &length) == MEETPOINT_CONNECTION);
    EXPECT(meetpoint_error_close_reason() == MEETPOINT_REASON_CLOSED);
    return NULL;
}

static void abort_interrupts_both_sides(void) {
    stream_pair pair = open_pair();
    EXPECT(meetpoint_stream_close_reason(pair.dialed) == MEETPOINT_REASON_NONE);

    pthread_t reading = spawn(read_until_aborted, pair.dialed);
    WORKS(meetpoint_stream_abort(pair.dialed));
    EXPECT(!pthread_join(reading, NULL));

    size_t length;
    FAILS(MEETPOINT_CONNECTION, "aborted", meetpoint_stream_read(pair.accepted, received, 1, &length));
    EXPECT(meetpoint_stream_close_reason(pair.accepted) == MEETPOINT_REASON_CLOSED_BY_PEER);
    free_pair(pair);
}

/* Runs in a child process, which exits while a stream and a listener keep its node alive. */
static int write_and_exit(void) {
    meetpoint_node *node = start("hasty");
    meetpoint_stream *stream;
    WORKS(meetpoint_node_listen(node, "test", &listener));
    WORKS(meetpoint_node_dial(node, "server", "test", &stream));
    meetpoint_node_free(node);

    TIMES_OUT("timed out", meetpoint_stream_write(stream, payload, sizeof payload));
    puts("exiting");
    return fflush(stdout);
}

static void queued_data_arrives_after_exit(const char *program) {
    char command[2048];
    snprintf(command, sizeof command, "'%s' '%s' '%s' child", program, url, token);
    FILE *child = popen(command, "r");
    EXPECT(child && fgetc(child) != EOF);

    meetpoint_stream *stream;
    WORKS(meetpoint_listener_accept(listener, &stream));
    expect_payload(stream);

    EXPECT(pclose(child) == 0);
    meetpoint_stream_free(stream);
}

static void *accept_until_closed(void *closing) {
    meetpoint_stream *stream;
    FAILS(MEETPOINT_NODE_ENDED, "listener is closed", meetpoint_listener_accept(closing, &stream));
    return NULL;
}

static void closing_a_listener_releases_its_name(void) {
    meetpoint_listener *old = listener;
    pthread_t accepting = spawn(accept_until_closed, old);
    WORKS(meetpoint_listener_close(old));
    WORKS(meetpoint_node_listen(server, "test", &listener));

    EXPECT(!pthread_join(accepting, NULL));
    meetpoint_listener_free(old);
}

static void connections_report_the_code_of_the_peer(void) {
    meetpoint_connection *opened;
    meetpoint_connection *accepted;
    WORKS(meetpoint_node_connect(client, "server", &opened));
    WORKS(meetpoint_node_accept(server, &accepted));
    WORKS(meetpoint_connection_close(opened, 5, "enough"));

    meetpoint_recv *recv;
    uint64_t code;
    FAILS(MEETPOINT_CONNECTION, "enough", meetpoint_connection_accept_uni(accepted, &recv));
    EXPECT(meetpoint_error_close_reason() == MEETPOINT_REASON_CLOSED_BY_PEER);
    EXPECT(!strcmp(meetpoint_connection_peer_close(accepted, &code), "enough") && code == 5);
    EXPECT(meetpoint_connection_close_reason(opened) == MEETPOINT_REASON_CLOSED);

    meetpoint_connection_free(opened);
    meetpoint_connection_free(accepted);
}

static void leaving_is_reported_on_both_sides(void) {
    stream_pair pair = open_pair();
    WORKS(meetpoint_node_leave(server));

    EXPECT(meetpoint_stream_write(pair.accepted, "x", 1) == MEETPOINT_CONNECTION);
    EXPECT(meetpoint_error_close_reason() == MEETPOINT_REASON_NODE_ENDED && !meetpoint_error_is_transient());

    EXPECT(meetpoint_stream_write(pair.dialed, payload, sizeof payload) == MEETPOINT_CONNECTION);
    EXPECT(meetpoint_error_close_reason() == MEETPOINT_REASON_PEER_LEFT && meetpoint_error_is_transient());
    free_pair(pair);
}

int main(int argc, char **argv) {
    EXPECT(argc >= 3);
    url = argv[1];
    token = argv[2];
    for (size_t index = 0; index < sizeof payload; index++) payload[index] = index % 251;

    meetpoint_set_timeout(PATIENCE);
    if (argc > 3) return write_and_exit();

    client = start("client");
    server = start("server");
    WORKS(meetpoint_node_listen(server, "test", &listener));

    invalid_arguments_are_rejected();
    timeouts_lose_nothing();
    failed_attempts_report_their_cause();
    max_peers_is_enforced_and_counted();
    one_thread_reads_while_another_writes();
    abort_interrupts_both_sides();
    queued_data_arrives_after_exit(argv[0]);
    closing_a_listener_releases_its_name();
    connections_report_the_code_of_the_peer();
    leaving_is_reported_on_both_sides();

    meetpoint_listener_free(listener);
    meetpoint_node_free(server);
    meetpoint_node_free(client);
    puts("dial and listen work as documented");
    return 0;
}
