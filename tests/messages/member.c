/* The C member, which README.md describes. */
#include <inttypes.h>
#include <pthread.h>
#include <unistd.h>

#include "meetpoint.h"
#include "tests/expect.h"

#define MESSAGE_BYTES 600
#define INTERVAL_SECONDS 2

static void *print_messages(void *channel) {
    for (;;) {
        meetpoint_message *message;
        WORKS(meetpoint_channel_receive(channel, &message));

        char author[64];
        unsigned number;
        EXPECT(sscanf(meetpoint_message_text(message), "%63s %u", author, &number) == 2);
        printf("received %s %s %u\n", meetpoint_member_name(meetpoint_message_sender(message)), author, number);
        meetpoint_message_free(message);
    }
    return NULL;
}

static void *print_reports(void *channel) {
    for (;;) {
        meetpoint_missed *missed;
        WORKS(meetpoint_channel_missed(channel, &missed));

        printf("missed %s %" PRIu64 " %s\n", meetpoint_member_name(meetpoint_missed_member(missed)),
               meetpoint_missed_count(missed), meetpoint_missed_reason(missed));
        meetpoint_missed_free(missed);
    }
    return NULL;
}

static int has_size(const meetpoint_room *room, size_t size) {
    meetpoint_members *others;
    WORKS(meetpoint_room_members(room, &others));

    int result = size < 2 || meetpoint_members_get(others, size - 2) != NULL;
    meetpoint_members_free(others);
    return result;
}

static void broadcast(const meetpoint_room *room, const meetpoint_channel *channel, const char *name, unsigned number) {
    meetpoint_members *members;
    WORKS(meetpoint_room_members(room, &members));

    char text[MESSAGE_BYTES + 1];
    snprintf(text, sizeof text, "%s %-*u", name, MESSAGE_BYTES - (int)strlen(name) - 1, number);
    WORKS(meetpoint_channel_broadcast_text(channel, text));

    flockfile(stdout);
    printf("sent %u", number);
    for (size_t index = 0; meetpoint_members_get(members, index); index++) {
        printf(" %s", meetpoint_member_name(meetpoint_members_get(members, index)));
    }
    printf("\n");
    funlockfile(stdout);

    meetpoint_members_free(members);
}

int main(void) {
    setvbuf(stdout, NULL, _IOLBF, BUFSIZ);

    const char *name = getenv("MEMBER_NAME");
    const char *settings[] = {
        "server", getenv("MEETPOINT_URL"), "join_token", getenv("MEETPOINT_TOKEN"), "name", name, NULL};
    meetpoint_node *node;
    meetpoint_room *room;
    meetpoint_channel *channel;
    WORKS(meetpoint_node_start(settings, &node));
    WORKS(meetpoint_node_room(node, "lobby", NULL, &room));
    WORKS(meetpoint_room_channel(room, "numbers", 1, &channel));

    pthread_t threads[2];
    EXPECT(pthread_create(&threads[0], NULL, print_messages, channel) == 0);
    EXPECT(pthread_create(&threads[1], NULL, print_reports, channel) == 0);

    while (!has_size(room, strtoul(getenv("ROOM_SIZE"), NULL, 10))) {
        sleep(INTERVAL_SECONDS);
    }
    for (unsigned number = 1;; number++) {
        broadcast(room, channel, name, number);
        sleep(INTERVAL_SECONDS);
    }
}
