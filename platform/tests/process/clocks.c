/* Changes the clocks of a process, or pauses it, by LD_PRELOAD: replaces clock_gettime(2) and recv(2).
 *
 * SLEW_PPM=N    CLOCK_REALTIME, CLOCK_MONOTONIC and CLOCK_BOOTTIME run faster by N parts per million from
 *               the first reading on, as if a time service slewed them. CLOCK_MONOTONIC_RAW does not.
 * BEHIND_S=N    CLOCK_REALTIME is behind by N seconds.
 * PAUSE_AFTER=N after a request that contains "pause", the process stops itself (SIGSTOP) as soon as it has
 *               read the clock with this id. The next reading of CLOCK_REALTIME_COARSE repeats the last one, as if
 *               the pause had come after it.
 *
 * SLEEP_MS=N    after a request that contains "sleep", CLOCK_BOOTTIME and CLOCK_REALTIME_COARSE gain N ms, or else
 *               50 ms, as if the machine had slept. */
#define _GNU_SOURCE
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int armed, repeats_tick;
static long long slept, tick;

static long long number(const char *name) {
    const char *text = getenv(name);
    return text ? atoll(text) : 0;
}

static long long slewed(clockid_t clock, long long now) {
    static long long first[CLOCK_BOOTTIME + 1];
    if (clock != CLOCK_REALTIME && clock != CLOCK_MONOTONIC && clock != CLOCK_BOOTTIME) return now;
    if (!first[clock]) first[clock] = now;
    return now + (now - first[clock]) / 1000 * number("SLEW_PPM") / 1000;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (result) return result;
    long long ns = slewed(clock, time->tv_sec * 1000000000LL + time->tv_nsec);
    if (clock == CLOCK_BOOTTIME || clock == CLOCK_REALTIME_COARSE) ns += slept;
    if (clock == CLOCK_REALTIME) ns -= number("BEHIND_S") * 1000000000;
    if (clock == CLOCK_REALTIME_COARSE) {
        ns = tick = repeats_tick ? tick : ns;
        repeats_tick = 0;
    }
    time->tv_sec = ns / 1000000000;
    time->tv_nsec = ns % 1000000000;
    if (armed && clock == number("PAUSE_AFTER")) {
        armed = 0;
        repeats_tick = 1;
        kill(getpid(), SIGSTOP);
    }
    return 0;
}

ssize_t recv(int socket, void *buffer, size_t size, int flags) {
    ssize_t bytes = syscall(SYS_recvfrom, socket, buffer, size, flags, NULL, NULL);
    if (bytes > 0 && memmem(buffer, bytes, "pause", 5)) armed = 1;
    if (bytes > 0 && memmem(buffer, bytes, "sleep", 5))
        slept += (getenv("SLEEP_MS") ? number("SLEEP_MS") : 50) * 1000000;
    return bytes;
}
