/* Times the turns of a server's loop, for prefix.sh, which preloads it.
 *
 * A turn is what the main thread does between two calls of epoll_wait. For each of a millisecond or more, a line is
 * appended to the file named by TURNS_FILE. It has three times in microseconds: CPU time, wall time less the wait for a
 * core, and wall time. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

struct clocks {
    long long cpu_us, queued_us, wall_us;
};

static __thread int is_main;
static int schedstat, turns;

__attribute__((constructor)) static void open_files(void) {
    const char *name = getenv("TURNS_FILE");
    is_main = 1;
    schedstat = open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC);
    turns = name ? open(name, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600) : -1;
    if (schedstat < 0 || turns < 0) {
        perror("cannot open TURNS_FILE or /proc/thread-self/schedstat");
        exit(1);
    }
}

static long long clock_us(clockid_t clock) {
    struct timespec now;
    clock_gettime(clock, &now);
    return now.tv_sec * 1000000LL + now.tv_nsec / 1000;
}

/* How long this thread has waited for a core so far. */
static long long queued_us(void) {
    char text[80] = "";
    long long ns;
    if (pread(schedstat, text, sizeof text - 1, 0) < 0 || sscanf(text, "%*s %lld", &ns) != 1) abort();
    return ns / 1000;
}

/* Reads again if the thread was preempted meanwhile, so that the clocks are of one instant. */
static struct clocks read_clocks(void) {
    struct clocks now = {.cpu_us = clock_us(CLOCK_THREAD_CPUTIME_ID)};
    do {
        now.queued_us = queued_us();
        now.wall_us = clock_us(CLOCK_MONOTONIC);
    } while (now.queued_us != queued_us());
    return now;
}

int epoll_wait(int epoll, struct epoll_event *events, int events_max, int timeout_ms) {
    static struct clocks began;
    if (is_main && began.wall_us && clock_us(CLOCK_MONOTONIC) - began.wall_us >= 1000) {
        struct clocks now = read_clocks();
        long long wall_us = now.wall_us - began.wall_us, own_us = wall_us - (now.queued_us - began.queued_us);
        dprintf(turns, "%lld %lld %lld\n", now.cpu_us - began.cpu_us, own_us, wall_us);
    }
    int ready = epoll_pwait(epoll, events, events_max, timeout_ms, NULL), error = errno;
    if (is_main) began = read_clocks();
    errno = error;
    return ready;
}
