/* Freezes the real monotonic clock of the simulation's binary at its first reading.
 *
 * The hosts run on Tokio's virtual clock, but some dependencies read the real one, so the speed of the machine could change the history
 * of a seed. For example, h2 forgets reset streams after some real seconds, and tonic's server has no setting for that.
 *
 * This is C because the workspace forbids the unsafe code that replacing a function of libc needs. The other clocks still advance. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <time.h>

/* The clock that Rust's `Instant` reads. */
#ifdef __APPLE__
#define INSTANT_CLOCK CLOCK_UPTIME_RAW
#else
#define INSTANT_CLOCK CLOCK_MONOTONIC
#endif

static int (*real_clock_gettime)(clockid_t, struct timespec *);
/* This is a real reading, so that the kernel still ends a wait whose deadline was computed from it. */
static struct timespec frozen;

__attribute__((constructor)) static void freeze(void) {
    real_clock_gettime = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    real_clock_gettime(INSTANT_CLOCK, &frozen);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (!real_clock_gettime) {
        freeze();
    }
    if (clock != INSTANT_CLOCK) {
        return real_clock_gettime(clock, time);
    }
    *time = frozen;
    return 0;
}
