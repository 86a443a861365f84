/* A file system that keeps locks to one mount: every lock is granted, even if another process holds it. */
int flock(int file, int operation) {
    (void)file, (void)operation;
    return 0;
}
