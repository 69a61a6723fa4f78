/* Makes a disk slow: while the file $SLOW_DISK exists, each sync takes 2 s longer. While the file $STALLED_DISK exists,
 * each sync hangs, and then fails. If the file $SYNCED exists, it gets a line with the path of what is synced. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static int exists(const char *variable) {
    const char *path = getenv(variable);
    return path && access(path, F_OK) == 0;
}

static void note(int file) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    FILE *list = fopen(getenv("SYNCED"), "a");
    if (readlink(link, path, sizeof path - 1) > 0) fprintf(list, "%s\n", path);
    fclose(list);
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
    if (exists("SYNCED"))
        note(file);
    return next(file);
}

int fsync(int file) { return slow("fsync", file); }
int fdatasync(int file) { return slow("fdatasync", file); }
