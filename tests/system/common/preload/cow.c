/* A copy-on-write file system: while no block is free, overwriting, truncating and renaming fail too. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

static int no_space(void) {
    errno = ENOSPC;
    return -1;
}

static int is_full(int file) {
    struct statvfs disk;
    return fstatvfs(file, &disk) == 0 && disk.f_bavail == 0;
}

ssize_t pwrite64(int file, const void *bytes, size_t length, off_t offset) {
    return is_full(file) ? no_space() : syscall(SYS_pwrite64, file, bytes, length, offset);
}

int ftruncate64(int file, off_t length) {
    return is_full(file) ? no_space() : (int)syscall(SYS_ftruncate, file, length);
}

int rename(const char *from, const char *to) {
    struct statvfs disk;
    if (statvfs(from, &disk) == 0 && disk.f_bavail == 0) return no_space();
    return (int)syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0);
}
