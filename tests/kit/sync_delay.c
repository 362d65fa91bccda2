//! A library for LD_PRELOAD that makes a JobTracker's disk slow or hanging by delaying its syncs. It needs Linux, but not root.
//!
//! The file that SYNC_DELAY_FILE names holds two delays in milliseconds: one for the Raft log and one for the state. Without the
//! file there is no delay. A waiting sync keeps reading it, so a hanging disk can recover. Replace the file atomically.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { POLL_INTERVAL_MS = 20 };

// Every file outside the state directory, such as the sync record, counts as a part of the log.
static int is_state_file(int fd) {
    char link[32], path[PATH_MAX + 2] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, PATH_MAX) > 0 && strstr(strcat(path, "/"), "/state/");
}

static long long delay_ms(int fd) {
    const char *path = getenv("SYNC_DELAY_FILE");
    FILE *file = path ? fopen(path, "re") : NULL;
    if (!file) return 0;
    long long log_ms, state_ms;
    if (fscanf(file, "%lld %lld", &log_ms, &state_ms) != 2) {
        fprintf(stderr, "%s must contain two delays in milliseconds\n", path);
        abort();
    }
    fclose(file);
    return is_state_file(fd) ? state_ms : log_ms;
}

static long long monotonic_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

static int call_after_delay(const char *function, int fd) {
    long long began = monotonic_ms(), remaining;
    while ((remaining = began + delay_ms(fd) - monotonic_ms()) > 0) {
        usleep(1000 * (remaining < POLL_INTERVAL_MS ? remaining : POLL_INTERVAL_MS));
    }
    int (*original)(int) = (int (*)(int))dlsym(RTLD_NEXT, function);
    return original(fd);
}

int fsync(int fd) { return call_after_delay("fsync", fd); }

int fdatasync(int fd) { return call_after_delay("fdatasync", fd); }
