/* Preloaded by Sandbox.set_clock: adds FIXTURE_CLOCK_OFFSET seconds to the wall clock. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <semaphore.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long offset;
/* The C library's function needs no system call. An allocator can read the clock before the constructor has found it. */
static int (*next_clock_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void initialise(void) {
    const char *text = getenv("FIXTURE_CLOCK_OFFSET");
    offset = text ? atol(text) : 0;
    next_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int status = next_clock_gettime ? next_clock_gettime(clock, time) : syscall(SYS_clock_gettime, clock, time);
    if (status == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) time->tv_sec += offset;
    return status;
}

/* A Python that was built without sem_clockwait computes the deadline of a timed wait from the shifted clock, and the kernel compares it
 * with the real one. The wait would end at once, or weeks later. */
int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
    struct timespec real = {.tv_sec = deadline->tv_sec - offset, .tv_nsec = deadline->tv_nsec};
    return sem_clockwait(semaphore, CLOCK_REALTIME, &real);
}
