/* Calls the functions for passes, keys and rooms, also in ways that are wrong.
 *
 *     passes URL     of a server on this machine. $PYTHON runs $BACKEND, which signs passes.
 *                    $CLI is the meetpoint binary. */
#include <pthread.h>

#include "expect.h"
#include "meetpoint.h"

static int fetch(void *owner, const char *node_id, char *pass, size_t size) {
    if (!owner) return 401;
    char command[256];
    snprintf(command, sizeof command, "\"$PYTHON\" \"$BACKEND\" %s %s", (const char *)owner, node_id);
    FILE *backend = popen(command, "r");
    EXPECT(backend && fgets(pass, (int)size, backend));
    return pclose(backend);
}

static void *wait_for_the_end(void *room) {
    meetpoint_member *member;
    meetpoint_set_timeout(PATIENCE);
    FAILS(MEETPOINT_NODE_ENDED, "left the room", meetpoint_room_next_joined(room, &member));
    return NULL;
}

static void closed_room(meetpoint_node *ann) {
    meetpoint_room *room;
    meetpoint_member *member;
    WORKS(meetpoint_node_room(ann, "Friday night", NULL, &room));

    EXPECT(!system("\"$CLI\" rooms close 'Friday night' --reason 'Good night'"));
    FAILS(MEETPOINT_REFUSED, "room_closed", meetpoint_room_next_joined(room, &member));
    EXPECT(!strcmp(meetpoint_error_detail(), "Good night"));
    meetpoint_room_free(room);
}

static void rooms(meetpoint_node *ann, meetpoint_node *ben) {
    const char *metadata[] = {"colour", "red", NULL};
    meetpoint_room *anns, *bens;
    meetpoint_member *member;
    int joined;
    FAILS(MEETPOINT_ARGUMENT, "null pointer", meetpoint_node_room(NULL, "game", NULL, &anns));
    FAILS(MEETPOINT_REFUSED, "access_denied", meetpoint_node_room(ann, "other", NULL, &anns));
    EXPECT(strstr(meetpoint_error_detail(), "room:other"));
    WORKS(meetpoint_node_room(ann, "game", NULL, &anns));
    meetpoint_set_timeout(10);
    FAILS(MEETPOINT_TIMEOUT, "10 ms", meetpoint_room_next(anns, &joined, &member));
    EXPECT(!meetpoint_error_detail());
    meetpoint_set_timeout(PATIENCE);
    WORKS(meetpoint_node_room(ben, "game", metadata, &bens));
    FAILS(MEETPOINT_ARGUMENT, "null pointer", meetpoint_room_next(anns, NULL, &member));
    WORKS(meetpoint_room_next_joined(anns, &member));
    EXPECT(!strcmp(meetpoint_member_name(member), meetpoint_node_name(ben)));
    EXPECT(!strcmp(meetpoint_member_tag(member, 0), "player") && !meetpoint_member_tag(member, 1));
    EXPECT(!strcmp(meetpoint_member_metadata(member, "colour"), "red") && !meetpoint_member_metadata(member, NULL));

    meetpoint_connection *to_ben;
    WORKS(meetpoint_node_connect(ann, meetpoint_member_id(member), &to_ben));
    EXPECT(!strcmp(meetpoint_connection_peer_owner(to_ben), "ben"));
    EXPECT(!strcmp(meetpoint_connection_peer_tag(to_ben, 0), "player") && !meetpoint_connection_peer_tag(to_ben, 1));
    meetpoint_connection_free(to_ben);
    meetpoint_member_free(member);

    meetpoint_members *members;
    WORKS(meetpoint_room_members(bens, &members));
    EXPECT(!strcmp(meetpoint_member_owner(meetpoint_members_get(members, 0)), "ann"));
    EXPECT(!meetpoint_member_id(meetpoint_members_get(members, 1)));
    meetpoint_members_free(members);

    meetpoint_room_free(bens);
    WORKS(meetpoint_room_next(anns, &joined, &member));
    EXPECT(!joined && !strcmp(meetpoint_member_id(member), meetpoint_node_id(ben)));
    meetpoint_member_free(member);
    pthread_t thread;
    EXPECT(!pthread_create(&thread, NULL, wait_for_the_end, anns));
    WORKS(meetpoint_room_leave(anns));
    EXPECT(!pthread_join(thread, NULL));
    meetpoint_room_free(anns);
}

int main(int count, char **arguments) {
    EXPECT(count == 2);
    meetpoint_set_timeout(PATIENCE);
    char key[MEETPOINT_KEY_SIZE];
    FAILS(MEETPOINT_ARGUMENT, "too small", meetpoint_new_key(key, 8));
    WORKS(meetpoint_new_key(key, sizeof key));
    const char *plain[] = {"server", arguments[1], NULL};
    const char *keyed[] = {"server", arguments[1], "key", key, NULL};
    const char *hasty[] = {"server", arguments[1], "start_timeout", "1", NULL};
    meetpoint_node *ann, *ben;
    FAILS(MEETPOINT_ARGUMENT, "null pointer", meetpoint_node_start_with_pass(plain, NULL, NULL, &ann));
    FAILS(MEETPOINT_NO_SERVER, "returned 401", meetpoint_node_start_with_pass(hasty, fetch, NULL, &ann));
    WORKS(meetpoint_node_start_with_pass(keyed, fetch, "ann", &ann));
    WORKS(meetpoint_node_start_with_pass(plain, fetch, "ben", &ben));
    rooms(ann, ben);
    closed_room(ann);
    meetpoint_node_free(ann);
    meetpoint_node_free(ben);
    puts("passes, keys and rooms do what the header says");
    return 0;
}
