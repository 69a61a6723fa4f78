/* Makes a disk slow: while the file $SLOW_DISK exists, each sync takes 2 s longer. While the file $STALLED_DISK exists,
 * each sync hangs, and then fails. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

static int exists(const char *variable) {
    const char *path = getenv(variable);
    return path && access(path, F_OK) == 0;
}

static int slow(const char *name, int file) {
    int (*next)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
    if (exists("STALLED_DISK")) {
        while (exists("STALLED_DISK"))
            usleep(10000);
        errno = EIO;
        return -1;
    }
    if (exists("SLOW_DISK"))
        sleep(2);
    return next(file);
}

int fsync(int file) { return slow("fsync", file); }
int fdatasync(int file) { return slow("fdatasync", file); }
