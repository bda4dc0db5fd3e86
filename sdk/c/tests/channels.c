/* Tests messages in rooms, with blocking and non-blocking handles. */
#include <sys/wait.h>

#include "nodes.h"
#include "polling.h"

#define FAREWELLS 100

static meetpoint_node *alice;
static meetpoint_node *bob;
static char room_name[64];
static meetpoint_room *bobs_room;
static meetpoint_channel *sending;
static meetpoint_channel *receiving;
static unsigned char largest[1 << 20];

/* Only the channel keeps the node in the room. */
static meetpoint_channel *enter(const meetpoint_node *node, const char *name) {
    meetpoint_room *room;
    meetpoint_channel *channel;
    WORKS(meetpoint_node_room(node, name, NULL, &room));
    WORKS(meetpoint_room_channel(room, "chat", 1, &channel));

    meetpoint_room_free(room);
    return channel;
}

static meetpoint_message *receive(const meetpoint_channel *channel) {
    meetpoint_message *message;
    COMPLETES(channel, meetpoint_channel_receive(channel, &message));
    return message;
}

static void expect_text(const meetpoint_channel *channel, const char *text) {
    meetpoint_message *message = receive(channel);
    EXPECT(meetpoint_message_length(message) == strlen(text));
    EXPECT(strcmp(meetpoint_message_text(message), text) == 0);
    meetpoint_message_free(message);
}

static void expect_numbers(int from, int to) {
    for (int number = from; number < to; number++) {
        meetpoint_message *message = receive(receiving);
        EXPECT(*(const unsigned char *)meetpoint_message_data(message) == number);
        meetpoint_message_free(message);
    }
}

static void expect_delivery(void) {
    meetpoint_members *unconfirmed;
    COMPLETES(sending, meetpoint_channel_flush(sending, &unconfirmed));
    EXPECT(meetpoint_members_get(unconfirmed, 0) == NULL);
    meetpoint_members_free(unconfirmed);
}

/* Sends numbered messages to Bob until one is not accepted, and returns how many were. */
static int fill_queue(meetpoint_status expected) {
    meetpoint_status status;
    largest[0] = 0;

    while ((status = meetpoint_channel_send(sending, meetpoint_node_id(bob), largest, sizeof largest)) == MEETPOINT_OK) {
        largest[0]++;
    }
    EXPECT(status == expected);
    return largest[0];
}

static void text_and_bytes_arrive(void) {
    WORKS(meetpoint_channel_broadcast_text(sending, "hello"));
    WORKS(meetpoint_channel_send_text(sending, meetpoint_node_name(bob), ""));
    WORKS(meetpoint_channel_broadcast(sending, "a\0b", 3));
    expect_delivery();
    expect_text(receiving, "hello");
    expect_text(receiving, "");

    meetpoint_message *message = receive(receiving);
    EXPECT(meetpoint_message_text(message) == NULL);
    EXPECT(meetpoint_message_length(message) == 3 && memcmp(meetpoint_message_data(message), "a\0b", 3) == 0);

    WORKS(meetpoint_channel_send_text(receiving, meetpoint_member_id(meetpoint_message_sender(message)), "thanks"));
    expect_text(sending, "thanks");
    meetpoint_message_free(message);
}

static void invalid_calls_fail(void) {
    meetpoint_channel *moves;
    FAILS(MEETPOINT_ARGUMENT, "channel name", meetpoint_room_channel(bobs_room, "", 1, &moves));
    FAILS(MEETPOINT_ARGUMENT, "null", meetpoint_channel_send_text(sending, NULL, "private"));
    FAILS(MEETPOINT_ARGUMENT, "null", meetpoint_channel_receive(receiving, NULL));
    FAILS(MEETPOINT_ARGUMENT, "UTF-8", meetpoint_channel_broadcast_text(sending, "\xff"));
    FAILS(MEETPOINT_REFUSED, "nobody", meetpoint_channel_send_text(sending, "nobody", "hello"));
    EXPECT(!meetpoint_message_text(NULL) && !meetpoint_message_length(NULL) && !meetpoint_missed_member(NULL));

    WORKS(meetpoint_room_channel(bobs_room, "moves", 0, &moves));
    FAILS(MEETPOINT_ARGUMENT, "1025 bytes", meetpoint_channel_broadcast(moves, largest, 1025));
    meetpoint_channel_free(moves);
}

static void a_send_that_times_out_queues_nothing(void) {
    meetpoint_message *message;
    meetpoint_set_timeout(20);
    FAILS(MEETPOINT_TIMEOUT, "timed out", meetpoint_channel_receive(receiving, &message));
    int count = fill_queue(MEETPOINT_TIMEOUT);
    meetpoint_set_timeout(PATIENCE);

    expect_numbers(0, count - 3);
    WORKS(meetpoint_channel_send_text(sending, meetpoint_node_id(bob), "last"));
    expect_numbers(count - 3, count);
    expect_text(receiving, "last");
    expect_delivery();
}

static void a_send_that_would_block_queues_nothing_and_delays_nobody_else(void) {
    meetpoint_node *carol = start("carol");
    meetpoint_channel *carols = enter(carol, room_name);
    WORKS(meetpoint_channel_send_text(carols, meetpoint_node_id(alice), "here"));
    expect_text(sending, "here");

    int count = fill_queue(MEETPOINT_WOULD_BLOCK);
    WORKS(meetpoint_channel_send_text(sending, meetpoint_node_id(carol), "not delayed"));
    expect_text(carols, "not delayed");

    expect_numbers(0, count);
    wait_for(sending);
    COMPLETES(sending, meetpoint_channel_send_text(sending, meetpoint_node_id(bob), "last"));
    expect_text(receiving, "last");
    expect_delivery();

    meetpoint_channel_free(carols);
    meetpoint_node_free(carol);
}

static void freeing_a_waiting_handle_loses_nothing(void) {
    meetpoint_channel *other;
    meetpoint_message *message;
    WORKS(meetpoint_room_channel(bobs_room, "chat", 1, &other));
    WOULD_BLOCK(meetpoint_channel_receive(add(other), &message));

    WORKS(meetpoint_channel_broadcast_text(sending, "kept"));
    wait_for(other);
    meetpoint_channel_free(other);
    expect_text(receiving, "kept");
}

static void a_member_that_leaves_a_backlog_is_reported(void) {
    meetpoint_missed *missed;
    WOULD_BLOCK(meetpoint_channel_missed(sending, &missed));
    int count = fill_queue(MEETPOINT_WOULD_BLOCK);
    WORKS(meetpoint_room_leave(bobs_room));

    COMPLETES(sending, meetpoint_channel_missed(sending, &missed));
    EXPECT(strcmp(meetpoint_member_id(meetpoint_missed_member(missed)), meetpoint_node_id(bob)) == 0);
    EXPECT(strcmp(meetpoint_missed_reason(missed), "member_left") == 0);
    EXPECT(strstr(meetpoint_missed_text(missed), "may have missed"));

    /* Each message has either arrived or been reported. */
    meetpoint_message *message;
    for (; meetpoint_channel_receive(receiving, &message) == MEETPOINT_OK; count--) meetpoint_message_free(message);
    EXPECT(meetpoint_missed_count(missed) >= (uint64_t)count);
    meetpoint_missed_free(missed);

    meetpoint_members *unconfirmed;
    COMPLETES(sending, meetpoint_channel_flush(sending, &unconfirmed));
    EXPECT(strcmp(meetpoint_member_id(meetpoint_members_get(unconfirmed, 0)), meetpoint_node_id(bob)) == 0);
    meetpoint_members_free(unconfirmed);

    FAILS(MEETPOINT_NODE_ENDED, "left the room", meetpoint_channel_receive(receiving, &message));
    FAILS(MEETPOINT_NODE_ENDED, "left the room", meetpoint_channel_broadcast_text(receiving, "late"));
    FAILS(MEETPOINT_NODE_ENDED, "no longer", meetpoint_channel_missed(receiving, &missed));
}

static void a_departure_is_a_gap(void) {
    char name[80];
    snprintf(name, sizeof name, "%s-gaps", room_name);

    meetpoint_room *room;
    meetpoint_channel *channel;
    WORKS(meetpoint_node_room(bob, name, NULL, &room));
    WORKS(meetpoint_room_channel(room, "chat", 1, &channel));
    EXPECT(meetpoint_room_is_complete(room));

    meetpoint_member *sender;
    meetpoint_channel_free(enter(alice, name));
    WORKS(meetpoint_channel_next_gap(channel, &sender));
    EXPECT(strcmp(meetpoint_member_id(sender), meetpoint_node_id(alice)) == 0);
    EXPECT(meetpoint_member_order(sender) > meetpoint_room_order(room));
    EXPECT(!meetpoint_member_may_return(sender) && !meetpoint_member_has_returned(sender));

    meetpoint_member_free(sender);
    meetpoint_channel_free(channel);
    meetpoint_room_free(room);
}

static int broadcast_and_exit(const char *name, const char *mode) {
    meetpoint_node *node = start("brief");
    meetpoint_channel *channel = enter(node, name);
    meetpoint_node_free(node);

    for (unsigned char number = 0; number < FAREWELLS; number++) {
        WORKS(meetpoint_channel_broadcast(channel, &number, 1));
    }
    if (strcmp(mode, "free") == 0) meetpoint_channel_free(channel);
    return 0;
}

static void a_process_can_broadcast_and_exit_immediately(const char *program, const char *mode) {
    pid_t child = fork();
    if (child == 0) _exit(execl(program, program, room_name, mode, (char *)NULL));

    int status;
    EXPECT(waitpid(child, &status, 0) == child && status == 0);
    expect_numbers(0, FAREWELLS);
}

int main(int argc, char **argv) {
    meetpoint_set_timeout(PATIENCE);
    if (argc == 3) return broadcast_and_exit(argv[1], argv[2]);

    alice = start("alice");
    bob = start("bob");
    snprintf(room_name, sizeof room_name, "channels-%d", (int)getpid());
    WORKS(meetpoint_node_room(bob, room_name, NULL, &bobs_room));
    WORKS(meetpoint_room_channel(bobs_room, "chat", 1, &receiving));

    a_process_can_broadcast_and_exit_immediately(argv[0], "keep");
    a_process_can_broadcast_and_exit_immediately(argv[0], "free");

    sending = enter(alice, room_name);
    invalid_calls_fail();
    a_departure_is_a_gap();
    text_and_bytes_arrive();
    a_send_that_times_out_queues_nothing();

    WORKS(meetpoint_poller_new(&poller));
    add(sending);
    text_and_bytes_arrive();
    freeing_a_waiting_handle_loses_nothing();
    a_send_that_would_block_queues_nothing_and_delays_nobody_else();
    a_member_that_leaves_a_backlog_is_reported();

    meetpoint_channel_free(sending);
    meetpoint_channel_free(receiving);
    meetpoint_room_free(bobs_room);
    meetpoint_node_free(alice);
    meetpoint_node_free(bob);
    meetpoint_poller_free(poller);
    return 0;
}
