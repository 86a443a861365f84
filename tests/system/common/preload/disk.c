/* A disk whose syncs fail. The first letter of the file named by PRELOAD_ORDER says what fdatasync does:
 *   h  it hangs on a segment of the log, until the file says something else. Other files are spared: a node
 *      replaces them at times of its own, and no append passes such a replacement
 *   f  it fails with EIO, and what was written to the file since its last good sync reads as zeros: the system has
 *      dropped the pages that it could not write
 *   k  on a segment, it acts as if the system's own write-back had failed, and the process had been killed just before
 *      this call. The pages are dropped, and the next sync of that file fails, in whichever process
 * Without one of them it syncs. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { WRITES_MAX = 1 << 16, HANG_US = 5000 };

/* A write that no sync has covered. */
struct write {
    dev_t device;
    ino_t inode;
    off_t offset;
    size_t length;
};

static struct write writes[WRITES_MAX];
static int count;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static char order(void) {
    const char *name = getenv("PRELOAD_ORDER");
    int file = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    char letter = 0;
    if (file < 0 || read(file, &letter, 1) != 1) letter = 0;
    if (file >= 0) close(file);
    return letter;
}

ssize_t pwrite64(int file, const void *bytes, size_t length, off_t offset) {
    pthread_mutex_lock(&lock);
    ssize_t written = syscall(SYS_pwrite64, file, bytes, length, offset);
    int error = errno;
    struct stat found;
    if (written > 0 && fstat(file, &found) == 0) {
        /* A write that is not noted would survive the fault. */
        if (count == WRITES_MAX) abort();
        writes[count++] = (struct write){found.st_dev, found.st_ino, offset, (size_t)written};
    }
    pthread_mutex_unlock(&lock);
    errno = error;
    return written;
}

static void drop(int file, const struct write *write) {
    static const char zeros[4096];
    for (size_t done = 0; done < write->length;) {
        size_t left = write->length - done, part = left < sizeof zeros ? left : sizeof zeros;
        if (syscall(SYS_pwrite64, file, zeros, part, write->offset + (off_t)done) != (long)part) abort();
        done += part;
    }
}

static int is_segment(int file) {
    char link[32], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) < 0) abort();
    const char *name = strrchr(path, '/');
    return name && strncmp(name, "/log-", 5) == 0;
}

int fdatasync(int file) {
    while (order() == 'h' && is_segment(file)) usleep(HANG_US);
    int kills = order() == 'k' && is_segment(file), fails = kills || order() == 'f', kept = 0;
    struct stat found;
    if (fstat(file, &found) != 0) return -1;
    /* A file of this name exists while the error waits for the next sync. */
    char unseen[4096];
    snprintf(unseen, sizeof unseen, "%s.%lu", getenv("PRELOAD_ORDER"), (unsigned long)found.st_ino);
    fails |= unlink(unseen) == 0;
    pthread_mutex_lock(&lock);
    for (int at = 0; at < count; at++) {
        if (writes[at].device != found.st_dev || writes[at].inode != found.st_ino) {
            writes[kept++] = writes[at];
        } else if (fails) {
            drop(file, &writes[at]);
        }
    }
    count = kept;
    if (kills) {
        if (creat(unseen, 0600) < 0) abort();
        raise(SIGKILL);
    }
    pthread_mutex_unlock(&lock);
    if (fails) {
        errno = EIO;
        return -1;
    }
    return (int)syscall(SYS_fdatasync, file);
}
