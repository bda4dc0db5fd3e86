/* Measures how long a single-threaded game host needs to read its players' input in each frame.
 *
 * A second process runs 16 nodes, each of which sends a datagram every 50 ms. The host reads all
 * connections until they would block, and then sleeps for 16 ms. Install a release build, set
 * MEETPOINT_URL and MEETPOINT_TOKEN, and run:
 *
 *     cc -O2 -o frames sdk/c/benches/frames.c $(pkg-config --cflags --libs meetpoint) && ./frames
 */
#include <sys/wait.h>
#include <time.h>

#include "../tests/nodes.h"

enum { PLAYERS = 16, FRAMES = 1000, FRAME_INTERVAL_US = 16000, INPUT_INTERVAL_US = 50000 };

static meetpoint_connection *connections[PLAYERS];

static double now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

static int compare(const void *left, const void *right) {
    double difference = *(const double *)left - *(const double *)right;
    return (difference > 0) - (difference < 0);
}

/* Sends input until the host leaves. */
static int run_players(void) {
    char host[32];
    snprintf(host, sizeof host, "host-%d", (int)getppid());

    for (int i = 0; i < PLAYERS; i++) {
        char role[32];
        snprintf(role, sizeof role, "player%d", i);
        WORKS(meetpoint_node_connect_when_present(start(role), host, &connections[i]));
    }

    for (int i = 0; meetpoint_connection_send_datagram(connections[i % PLAYERS], "input", 5) == MEETPOINT_OK; i++) {
        usleep(INPUT_INTERVAL_US / PLAYERS);
    }
    return 0;
}

static int read_input(void) {
    char data[1200];
    size_t length;
    int count = 0;

    for (int i = 0; i < PLAYERS; i++) {
        while (is_ready(meetpoint_connection_read_datagram(connections[i], data, sizeof data, &length))) count++;
    }
    return count;
}

int main(void) {
    if (fork() == 0) return run_players();

    meetpoint_node *host = start("host");
    meetpoint_poller *poller;
    WORKS(meetpoint_poller_new(&poller));
    for (int i = 0; i < PLAYERS; i++) {
        WORKS(meetpoint_node_accept(host, &connections[i]));
        WORKS(meetpoint_poller_add(poller, connections[i], NULL));
    }

    double times_ms[FRAMES];
    int datagrams = 0;
    for (int frame = 0; frame < FRAMES; frame++) {
        double started_ms = now_ms();
        datagrams += read_input();
        times_ms[frame] = now_ms() - started_ms;
        usleep(FRAME_INTERVAL_US);
    }

    qsort(times_ms, FRAMES, sizeof *times_ms, compare);
    printf("%d datagrams in %d frames: median %.3f ms, 99th percentile %.3f ms\n", datagrams, FRAMES,
           times_ms[FRAMES / 2], times_ms[FRAMES * 99 / 100]);

    WORKS(meetpoint_node_leave(host));
    wait(NULL);
    return 0;
}
