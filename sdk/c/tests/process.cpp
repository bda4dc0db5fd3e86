// Uses the library in each phase of a process's life. Every case runs in a child process, which
// must deliver "hellobye" to the parent and exit successfully.
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <sys/time.h>
#include <sys/wait.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <thread>

#include "client.hpp"
#include "read_fully.h"

static Client *construct_before_main() {
    const char *name = getenv("CASE");
    return name && !strcmp(name, "static_constructor") ? new Client : nullptr;
}

static std::unique_ptr<Client> global(construct_before_main());
static Client *deleted_last;

__attribute__((destructor)) static void run_last() { delete deleted_last; }

static void expect_success(pid_t child) {
    int status;
    EXPECT(waitpid(child, &status, 0) == child && status == 0);
}

static void static_constructor() { EXPECT(global); }

static void static_destructor() { global.reset(new Client); }

static void singleton() { static Client client; }

static void destructor_function() { deleted_last = new Client; }

static void exit_handler() {
    atexit([] { (new Client)->send("bye"); });
    start("earlier");
}

static void thread_local_destructor() {
    std::thread([] {
        thread_local std::unique_ptr<Client> client;
        client.reset(new Client);
    }).join();
}

static void pthread_key_destructor() {
    pthread_key_t key;
    start("earlier");
    EXPECT(!pthread_key_create(&key, [](void *client) { delete static_cast<Client *>(client); }));
    std::thread([key] { pthread_setspecific(key, new Client); }).join();
}

static void *run_with_pending_cancellation(void *) {
    pthread_cancel(pthread_self());
    delete new Client;
    pthread_testcancel();
    return nullptr;
}

static void canceled_thread_with_small_stack() {
    pthread_attr_t attributes;
    pthread_t thread;
    void *result;
    pthread_attr_init(&attributes);
    EXPECT(!pthread_attr_setstacksize(&attributes, std::max<long>(64 * 1024, PTHREAD_STACK_MIN)));

    EXPECT(!pthread_create(&thread, &attributes, run_with_pending_cancellation, nullptr));
    EXPECT(!pthread_join(thread, &result) && result == PTHREAD_CANCELED);
}

static void frequent_signals() {
    struct sigaction action = {};
    action.sa_handler = [](int) {};
    itimerval interval = {{0, 500}, {0, 500}};
    EXPECT(!sigaction(SIGALRM, &action, nullptr) && !setitimer(ITIMER_REAL, &interval, nullptr));

    Client client;
}

static bool is_blocked(const std::filesystem::path &thread, int number) {
    std::ifstream status(thread / "status");
    std::string word;
    while (status >> word && word != "SigBlk:") continue;

    EXPECT(status >> word);
    return std::stoull(word, nullptr, 16) >> (number - 1) & 1;
}

static void signal_masks() {
    Client client;

    for (const auto &thread : std::filesystem::directory_iterator("/proc/self/task")) {
        bool is_library_thread = thread.path().filename() != std::to_string(getpid());
        EXPECT(is_blocked(thread, SIGPIPE) == is_library_thread);
        EXPECT(is_blocked(thread, SIGTERM) == is_library_thread);
    }
}

static void main_thread_exits_first() {
    std::thread([main_thread = pthread_self()] {
        static Client client;
        pthread_join(main_thread, nullptr);
    }).detach();

    pthread_exit(nullptr);
}

static void signal_mask_of_the_pass_callback() {
    auto fetch = [](void *was_called, const char *, char *, size_t) {
        EXPECT(!is_blocked("/proc/thread-self", SIGTERM));
        *static_cast<std::atomic<bool> *>(was_called) = true;
        return 1;
    };
    const char *settings[] = {"server", getenv("MEETPOINT_URL"), nullptr};
    std::atomic<bool> was_called{false};
    meetpoint_attempt *attempt;

    WORKS(meetpoint_node_begin_start(settings, fetch, &was_called, &attempt));
    while (!was_called) std::this_thread::yield();
    meetpoint_attempt_free(attempt);
    Client client;
}

static void fork_before_start() {
    char key[MEETPOINT_KEY_SIZE];
    WORKS(meetpoint_new_key(key, sizeof key));
    meetpoint_node_free(nullptr);

    if (pid_t child = fork()) return expect_success(child);
    Client client;
}

static void fork_after_start() {
    Client client;
    if (pid_t child = fork()) return expect_success(child);

    FAILS(MEETPOINT_START, "forked child", meetpoint_stream_write(client.stream, "child", 5));
    meetpoint_stream_free(client.stream);
    meetpoint_node_free(client.node);
    exit(0);
}

static int count_inheritable_descriptors() {
    int count = 0;
    for (int descriptor = 0; descriptor < 1024; descriptor++) count += fcntl(descriptor, F_GETFD) == 0;
    return count;
}

static void exec_inherits_nothing() {
    int before = count_inheritable_descriptors();
    Client client;
    meetpoint_poller *poller;
    WORKS(meetpoint_poller_new(&poller));

    EXPECT(count_inheritable_descriptors() == before);
    EXPECT(system("true") == 0);
}

static void exit_during_calls() {
    static std::atomic<int> started;
    Client *client = new Client;

    // One thread stays blocked, and the other keeps making calls.
    for (uint32_t timeout : {0u, 1u}) {
        std::thread([=] {
            meetpoint_connection *connection;
            meetpoint_set_timeout(timeout);
            started++;
            while (meetpoint_node_accept(client->node, &connection) == MEETPOINT_TIMEOUT) continue;
            abort();
        }).detach();
    }

    while (started < 2) std::this_thread::yield();
    client->send("bye");
}

static void destructor_joins_blocked_threads() {
    static struct Workers {
        std::unique_ptr<Client> client;
        std::thread threads[2];

        ~Workers() {
            for (auto &thread : threads) thread.join();
        }
    } workers;
    workers.client.reset(new Client);

    for (uint32_t index : {0u, 1u}) {
        workers.threads[index] = std::thread([index] {
            meetpoint_connection *connection;
            meetpoint_set_timeout(index * 100);
            while (meetpoint_node_accept(workers.client->node, &connection) != MEETPOINT_NODE_ENDED) continue;
        });
    }
}

static void plugin() { EXPECT(system("./plugin_host") == 0); }

#define CASE(name) {#name, name}
static const struct {
    const char *name;
    void (*run)();
} cases[] = {
    CASE(static_constructor),
    CASE(static_destructor),
    CASE(singleton),
    CASE(destructor_function),
    CASE(exit_handler),
    CASE(thread_local_destructor),
    CASE(pthread_key_destructor),
    CASE(canceled_thread_with_small_stack),
    CASE(frequent_signals),
    CASE(signal_masks),
    CASE(main_thread_exits_first),
    CASE(signal_mask_of_the_pass_callback),
    CASE(fork_before_start),
    CASE(fork_after_start),
    CASE(exec_inherits_nothing),
    CASE(exit_during_calls),
    CASE(destructor_joins_blocked_threads),
    CASE(plugin),
};

static void run_children(const char *program) {
    meetpoint_node *node = start("receiver");
    meetpoint_listener *listener;
    WORKS(meetpoint_node_listen(node, "test", &listener));

    for (const auto &test : cases) {
        fprintf(stderr, "  %s\n", test.name);
        auto command = std::string("CASE=") + test.name + " RECEIVER=" + meetpoint_node_name(node) + " " + program;
        FILE *child = popen(command.c_str(), "w");

        meetpoint_stream *stream;
        char received[16] = "";
        WORKS(meetpoint_listener_accept(listener, &stream));
        read_fully(stream, received, sizeof received - 1);
        EXPECT(!strcmp(received, "hellobye"));

        EXPECT(child && pclose(child) == 0);
        meetpoint_stream_free(stream);
    }
}

int main(int, char **argv) {
    meetpoint_set_timeout(PATIENCE);
    const char *name = getenv("CASE");
    if (!name) run_children(argv[0]);

    for (const auto &test : cases) {
        if (name && !strcmp(name, test.name)) test.run();
    }
}
