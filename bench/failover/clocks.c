/* Takes the pauses of a machine out of a process's clocks, for clocks.py, which preloads it. Only for x86-64.
 *
 * The file named by CLOCKS_FILE has two numbers of 64 bits: the nanoseconds by which the monotonic clocks and the wall
 * clock are behind. GTStore also reads clocks without libc, so this redirects the functions of the vDSO itself. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>

#define SECOND_NS 1000000000L

/* An allocator may read a clock before the constructor has run. */
static const volatile struct lag {
    int64_t monotonic_ns, wall_ns;
} none, *lag = &none;

static int (*libc_timedwait)(pthread_cond_t *, pthread_mutex_t *, const struct timespec *);

static long kernel(long number, long a, long b, long c, long d, long e, long f) {
    register long r10 __asm__("r10") = d, r8 __asm__("r8") = e, r9 __asm__("r9") = f;
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                     : "rcx", "r11", "memory");
    return number;
}

static int64_t lag_ns(clockid_t clock) {
    if (clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID) return 0;
    return clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE ? lag->wall_ns : lag->monotonic_ns;
}

static struct timespec shifted(struct timespec time, int64_t by_ns) {
    __int128 ns = (__int128)time.tv_sec * SECOND_NS + time.tv_nsec + by_ns;
    return (struct timespec){ns / SECOND_NS, ns % SECOND_NS};
}

/* Reads again if a pause came in between, since the clock would run backwards otherwise. */
static int lagging_clock_gettime(clockid_t clock, struct timespec *now) {
    int64_t behind_ns;
    do {
        behind_ns = lag_ns(clock);
        long error = kernel(SYS_clock_gettime, clock, (long)now, 0, 0, 0, 0);
        if (error) return error;
    } while (behind_ns != lag_ns(clock));
    *now = shifted(*now, -behind_ns);
    return 0;
}

static int lagging_gettimeofday(struct timeval *now, struct timezone *zone) {
    struct timespec exact;
    lagging_clock_gettime(CLOCK_REALTIME, &exact);
    if (now) TIMESPEC_TO_TIMEVAL(now, &exact);
    return zone ? kernel(SYS_gettimeofday, 0, (long)zone, 0, 0, 0, 0) : 0;
}

static time_t lagging_time(time_t *now) {
    struct timespec exact;
    lagging_clock_gettime(CLOCK_REALTIME, &exact);
    if (now) *now = exact.tv_sec;
    return exact.tv_sec;
}

/* The kernel needs a deadline on its own clock, or the wait would end at once. Rust's threads wait through this. */
long syscall(long number, long a, long b, long c, long d, long e, long f) {
    struct timespec deadline;
    if (number == SYS_futex && (b & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET && d) {
        deadline = shifted(*(struct timespec *)d, b & FUTEX_CLOCK_REALTIME ? lag->wall_ns : lag->monotonic_ns);
        d = (long)&deadline;
    }
    long result = kernel(number, a, b, c, d, e, f);
    if (result >= 0 || result < -4095) return result;
    errno = -result;
    return -1;
}

/* Valkey's allocator waits through this, with a deadline on the wall clock. */
int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
    struct timespec later = shifted(*deadline, lag->wall_ns);
    return libc_timedwait(condition, mutex, &later);
}

static void require(int is_done, const char *otherwise) {
    if (is_done) return;
    perror(otherwise);
    exit(1);
}

/* Overwrites the start of a function in this process's vDSO with `mov $target, %rax; jmp *%rax`. */
static void redirect(const char *name, void *target) {
    struct __attribute__((packed)) {
        uint16_t mov;
        void *target;
        uint16_t jmp;
    } code = {0xb848, target, 0xe0ff};
    void *start = dlsym(dlopen("linux-vdso.so.1", RTLD_LAZY | RTLD_NOLOAD), name);
    FILE *memory = fopen("/proc/self/mem", "r+");
    require(start && memory && !fseek(memory, (long)start, SEEK_SET), "cannot find the vDSO");
    require(fwrite(&code, sizeof code, 1, memory) && !fclose(memory), "cannot change the vDSO");
}

__attribute__((constructor)) static void start(void) {
    FILE *file = fopen(getenv("CLOCKS_FILE") ?: "", "r");
    void *mapped = file ? mmap(NULL, sizeof *lag, PROT_READ, MAP_SHARED, fileno(file), 0) : MAP_FAILED;
    require(mapped != MAP_FAILED && !fclose(file), "cannot map CLOCKS_FILE");
    lag = mapped;
    libc_timedwait = dlvsym(RTLD_NEXT, "pthread_cond_timedwait", "GLIBC_2.3.2");
    redirect("__vdso_clock_gettime", lagging_clock_gettime);
    redirect("__vdso_gettimeofday", lagging_gettimeofday);
    redirect("__vdso_time", lagging_time);
}
