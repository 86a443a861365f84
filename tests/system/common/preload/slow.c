/* A slow disk: each fdatasync takes as many milliseconds more as the file named by PRELOAD_ORDER says when it begins. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long delay_ms(void) {
    const char *name = getenv("PRELOAD_ORDER");
    int file = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) return 0;
    char text[24] = "";
    ssize_t length = read(file, text, sizeof text - 1);
    close(file);
    return length > 0 ? strtol(text, NULL, 10) : 0;
}

int fdatasync(int file) {
    long ms = delay_ms();
    struct timespec left = {ms / 1000, ms % 1000 * 1000000};
    while (nanosleep(&left, &left) != 0) {}
    return (int)syscall(SYS_fdatasync, file);
}
