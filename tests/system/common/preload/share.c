/* A share, as some SMB, NFS and FUSE mounts are: it syncs no directory, changes no mode, and locks only what is
 * open for writing. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int refuse(int error) {
    errno = error;
    return -1;
}

int fsync(int file) {
    struct stat about;
    if (fstat(file, &about) == 0 && S_ISDIR(about.st_mode)) return refuse(EINVAL);
    return (int)syscall(SYS_fsync, file);
}

int flock(int file, int operation) {
    if ((fcntl(file, F_GETFL) & O_ACCMODE) == O_RDONLY) return refuse(EBADF);
    return (int)syscall(SYS_flock, file, operation);
}

int chmod(const char *path, mode_t mode) {
    (void)path, (void)mode;
    return refuse(EPERM);
}

int fchmod(int file, mode_t mode) {
    (void)file, (void)mode;
    return refuse(EPERM);
}
