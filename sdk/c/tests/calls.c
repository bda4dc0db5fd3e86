/* Calls every function of the library but those of passes.c, also in ways that are wrong.
 *
 *     calls URL TOKEN     of a server on this machine */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "expect.h"
#include "meetpoint.h"

static const char *url, *token;

static meetpoint_node *start(const char *name) {
    const char *settings[] = {"server", url, "name", name, "join_token", token, NULL};
    meetpoint_node *node;
    WORKS(meetpoint_node_start(settings, &node));
    return node;
}

static void null_pointers(void) {
    char buffer[8];
    size_t length;
    meetpoint_path path;
    meetpoint_node *node;
    meetpoint_connection *connection;
    meetpoint_send *send;
    meetpoint_recv *recv;
    const char *none[] = {NULL};
#define REFUSES_NULL(call) FAILS(MEETPOINT_ARGUMENT, "is a null pointer", call)
    REFUSES_NULL(meetpoint_node_start(NULL, &node));
    REFUSES_NULL(meetpoint_node_start(none, NULL));
    REFUSES_NULL(meetpoint_node_protocol(NULL, "chat/1", &node));
    REFUSES_NULL(meetpoint_node_connect(NULL, "bob", &connection));
    REFUSES_NULL(meetpoint_node_connect_when_present(NULL, "bob", &connection));
    REFUSES_NULL(meetpoint_node_accept(NULL, &connection));
    REFUSES_NULL(meetpoint_node_network_changed(NULL));
    REFUSES_NULL(meetpoint_node_suspend(NULL));
    REFUSES_NULL(meetpoint_node_resume(NULL));
    REFUSES_NULL(meetpoint_node_leave(NULL));
    REFUSES_NULL(meetpoint_connection_path(NULL, &path));
    REFUSES_NULL(meetpoint_connection_open_bi(NULL, &send, &recv));
    REFUSES_NULL(meetpoint_connection_accept_bi(NULL, &send, &recv));
    REFUSES_NULL(meetpoint_connection_open_uni(NULL, &send));
    REFUSES_NULL(meetpoint_connection_accept_uni(NULL, &recv));
    REFUSES_NULL(meetpoint_connection_send_datagram(NULL, "x", 1));
    REFUSES_NULL(meetpoint_connection_read_datagram(NULL, buffer, sizeof buffer, &length));
    REFUSES_NULL(meetpoint_connection_close(NULL, 0, ""));
    REFUSES_NULL(meetpoint_send_write(NULL, "x", 1));
    REFUSES_NULL(meetpoint_send_finish(NULL));
    REFUSES_NULL(meetpoint_send_stopped(NULL));
    REFUSES_NULL(meetpoint_send_reset(NULL, 0));
    REFUSES_NULL(meetpoint_recv_read(NULL, buffer, sizeof buffer, &length));
    REFUSES_NULL(meetpoint_recv_stop(NULL, 0));
    EXPECT(!meetpoint_node_id(NULL) && !meetpoint_connection_peer(NULL) && !meetpoint_connection_peer_name(NULL));
    EXPECT(meetpoint_connection_max_datagram_size(NULL) == 0);
    meetpoint_node_free(NULL);
    meetpoint_connection_free(NULL);
    meetpoint_send_free(NULL);
    meetpoint_recv_free(NULL);
}

static void wrong_settings(void) {
    meetpoint_node *node;
    const char *unknown[] = {"server", url, "nmae", "alice", NULL};
    FAILS(MEETPOINT_ARGUMENT, "unknown setting \"nmae\"", meetpoint_node_start(unknown, &node));
    const char *unreadable[] = {"server", url, "name", "alice", "start_timeout", "soon", NULL};
    FAILS(MEETPOINT_START, "start_timeout: ", meetpoint_node_start(unreadable, &node));
    const char *odd[] = {"server", url, "name", NULL};
    FAILS(MEETPOINT_ARGUMENT, "name is a null pointer", meetpoint_node_start(odd, &node));
    const char *no_text[] = {"name", "\xff", NULL};
    FAILS(MEETPOINT_ARGUMENT, "name is not valid UTF-8", meetpoint_node_start(no_text, &node));
    const char *elsewhere[] = {"server", url, "name", "alice", "join_token", token, "cluster", "elsewhere", NULL};
    FAILS(MEETPOINT_REJECTED, "unknown_cluster: ", meetpoint_node_start(elsewhere, &node));
    EXPECT(!strcmp(meetpoint_error_code(), "unknown_cluster"));
}

static void streams(meetpoint_connection *to_bob, meetpoint_connection *to_alice) {
    char buffer[8];
    size_t length;
    meetpoint_send *send, *back;
    meetpoint_recv *recv, *answer;
    WORKS(meetpoint_connection_open_bi(to_bob, &send, &answer));
    WORKS(meetpoint_send_write(send, "hello", 5));
    WORKS(meetpoint_send_write(send, NULL, 0));
    FAILS(MEETPOINT_ARGUMENT, "data is a null pointer", meetpoint_send_write(send, NULL, 1));
    WORKS(meetpoint_connection_accept_bi(to_alice, &back, &recv));
    FAILS(MEETPOINT_ARGUMENT, "invalid length for buffer: 0 bytes", meetpoint_recv_read(recv, buffer, 0, &length));
    FAILS(MEETPOINT_ARGUMENT, "buffer is a null pointer", meetpoint_recv_read(recv, NULL, 1, &length));
    WORKS(meetpoint_recv_read(recv, buffer, sizeof buffer, &length));
    EXPECT(length == 5 && !memcmp(buffer, "hello", 5));

    meetpoint_set_timeout(1);
    FAILS(MEETPOINT_TIMEOUT, "timed out after 1 ms", meetpoint_recv_read(recv, buffer, sizeof buffer, &length));
    meetpoint_set_timeout(PATIENCE);
    WORKS(meetpoint_send_finish(send));
    WORKS(meetpoint_recv_read(recv, buffer, sizeof buffer, &length));
    EXPECT(length == 0);
    WORKS(meetpoint_send_stopped(send));
    FAILS(MEETPOINT_STREAM, "closed stream", meetpoint_send_write(send, "x", 1));

    WORKS(meetpoint_send_write(back, "x", 1));
    WORKS(meetpoint_recv_stop(answer, 7));
    FAILS(MEETPOINT_STREAM, "7", meetpoint_send_stopped(back));
    meetpoint_send_free(send), meetpoint_send_free(back), meetpoint_recv_free(recv), meetpoint_recv_free(answer);

    WORKS(meetpoint_connection_open_uni(to_bob, &send));
    WORKS(meetpoint_send_write(send, "x", 1));
    WORKS(meetpoint_connection_accept_uni(to_alice, &recv));
    WORKS(meetpoint_send_reset(send, 9));
    while (meetpoint_recv_read(recv, buffer, sizeof buffer, &length) == MEETPOINT_OK) EXPECT(length > 0);
    EXPECT(strstr(meetpoint_error_text(), "9"));
    meetpoint_send_free(send), meetpoint_recv_free(recv);
}

static void datagrams(meetpoint_connection *to_bob, meetpoint_connection *to_alice) {
    char buffer[4];
    size_t length;
    EXPECT(meetpoint_connection_max_datagram_size(to_bob) > 1000);
    meetpoint_status status;
    meetpoint_set_timeout(100);
    do {
        /* The one before may be lost. */
        WORKS(meetpoint_connection_send_datagram(to_bob, "hello", 5));
        status = meetpoint_connection_read_datagram(to_alice, buffer, sizeof buffer, &length);
    } while (status == MEETPOINT_TIMEOUT);
    meetpoint_set_timeout(PATIENCE);
    WORKS(status);
    EXPECT(length == 5 && !memcmp(buffer, "hell", 4));
    char *large = calloc(1, 2000);
    FAILS(MEETPOINT_ARGUMENT, "too large", meetpoint_connection_send_datagram(to_bob, large, 2000));
    free(large);
}

static void suspension(void) {
    const char *settings[] = {"server", url, "name", "phone", "join_token", token, "dormant", "true", NULL};
    meetpoint_node *phone;
    meetpoint_connection *connection;
    WORKS(meetpoint_node_start(settings, &phone));
    WORKS(meetpoint_node_suspend(phone));
    WORKS(meetpoint_node_network_changed(phone));
    meetpoint_set_timeout(200);
    FAILS(MEETPOINT_TIMEOUT, "timed out after", meetpoint_node_connect(phone, "nobody", &connection));
    meetpoint_set_timeout(PATIENCE);
    WORKS(meetpoint_node_resume(phone));
    FAILS(MEETPOINT_REFUSED, "peer_offline: ", meetpoint_node_connect(phone, "nobody", &connection));
    WORKS(meetpoint_node_leave(phone));
    meetpoint_node_free(phone);
}

/* Another thread waits for connections until the node leaves. */
static void *wait_for_the_end(void *node) {
    meetpoint_connection *connection;
    FAILS(MEETPOINT_NODE_ENDED, "this node has shut down", meetpoint_node_accept(node, &connection));
    return NULL;
}

static char last_bytes[300000];

/* The program of another process, which exits without leaving. */
static int write_and_exit(void) {
    meetpoint_connection *to_bob;
    meetpoint_send *send;
    WORKS(meetpoint_node_connect(start("carol"), "bob", &to_bob));
    WORKS(meetpoint_connection_open_uni(to_bob, &send));
    WORKS(meetpoint_send_write(send, last_bytes, sizeof last_bytes));
    meetpoint_send_free(send);
    return 0;
}

static void the_last_bytes_of_a_process_arrive(const char *program, meetpoint_node *bob) {
    char command[2048];
    snprintf(command, sizeof command, "'%s' '%s' '%s' carol", program, url, token);
    EXPECT(!system(command));
    meetpoint_connection *to_carol;
    meetpoint_recv *recv;
    WORKS(meetpoint_node_accept(bob, &to_carol));
    WORKS(meetpoint_connection_accept_uni(to_carol, &recv));
    size_t length, total = 0;
    do {
        WORKS(meetpoint_recv_read(recv, last_bytes, sizeof last_bytes, &length));
        total += length;
    } while (length > 0);
    EXPECT(total == sizeof last_bytes);
    meetpoint_recv_free(recv), meetpoint_connection_free(to_carol);
}

int main(int count, char **arguments) {
    EXPECT(count >= 3);
    url = arguments[1], token = arguments[2];
    if (count > 3) return write_and_exit();
    null_pointers();
    wrong_settings();
    meetpoint_set_timeout(PATIENCE);
    suspension();

    meetpoint_node *alice = start("alice"), *bob = start("bob"), *alices_chat, *bobs_chat;
    meetpoint_connection *to_bob, *to_alice, *chat;
    WORKS(meetpoint_node_connect_when_present(alice, "bob", &to_bob));
    WORKS(meetpoint_node_accept(bob, &to_alice));
    EXPECT(!strcmp(meetpoint_connection_peer(to_bob), meetpoint_node_id(bob)));
    EXPECT(!strcmp(meetpoint_connection_peer_name(to_alice), "alice"));
    meetpoint_path path;
    WORKS(meetpoint_connection_path(to_bob, &path));
    EXPECT(!strcmp(path.kind, "direct") && strchr(path.remote, ':') && path.rtt_us > 0);
    streams(to_bob, to_alice);
    datagrams(to_bob, to_alice);

    FAILS(MEETPOINT_REFUSED, "peer_offline: ", meetpoint_node_connect(alice, "nobody", &chat));
    WORKS(meetpoint_node_protocol(alice, "chat/1", &alices_chat));
    FAILS(MEETPOINT_PROTOCOL_NOT_ACCEPTED, "protocol", meetpoint_node_connect(alices_chat, "bob", &chat));
    WORKS(meetpoint_node_protocol(bob, "chat/1", &bobs_chat));
    WORKS(meetpoint_node_connect(alices_chat, "bob", &chat));
    meetpoint_connection_free(chat);

    the_last_bytes_of_a_process_arrive(arguments[0], bob);
    WORKS(meetpoint_node_check_delivery(bob));
    meetpoint_send *cut_off;
    WORKS(meetpoint_connection_open_uni(to_alice, &cut_off));
    WORKS(meetpoint_connection_close(to_bob, 5, "enough"));
    meetpoint_recv *recv;
    FAILS(MEETPOINT_CONNECTION, "enough", meetpoint_connection_accept_uni(to_alice, &recv));
    pthread_t thread;
    EXPECT(!pthread_create(&thread, NULL, wait_for_the_end, bob));
    WORKS(meetpoint_node_leave(bob));
    EXPECT(!pthread_join(thread, NULL));
    FAILS(MEETPOINT_CONNECTION, "alice may not have received", meetpoint_node_check_delivery(bob));
    meetpoint_send_free(cut_off);
    meetpoint_node_free(alice), meetpoint_node_free(bob), meetpoint_node_free(alices_chat), meetpoint_node_free(bobs_chat);
    meetpoint_connection_free(to_bob), meetpoint_connection_free(to_alice);
    puts("every function does what the header says");
    return 0;
}
