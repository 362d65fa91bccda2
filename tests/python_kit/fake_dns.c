// Replaces the lookup of names that end in ".test". Preload it with FAKE_DNS_FILE set; fake_dns.py controls it.
//
// The file holds a state and an IPv4 address. Each name that got an answer is appended to the file with the suffix ".answered".
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void record_answer(const char *control, const char *name) {
    char path[4096];
    snprintf(path, sizeof path, "%s.answered", control);
    FILE *log = fopen(path, "ae");
    if (log) {
        fprintf(log, "%s\n", name);
        fclose(log);
    }
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    __typeof__(&getaddrinfo) real = dlsym(RTLD_NEXT, "getaddrinfo");
    const char *control = getenv("FAKE_DNS_FILE"), *suffix = name ? strrchr(name, '.') : NULL;
    if (!control || !suffix || strcmp(suffix, ".test") != 0) return real(name, service, hints, found);
    char state[16], address[16];
    for (;; usleep(20000)) {
        FILE *file = fopen(control, "re");
        if (!file) return EAI_FAIL;
        int fields = fscanf(file, "%15s %15s", state, address);
        fclose(file);
        if (fields != 2) return EAI_FAIL;
        if (strcmp(state, "hangs") != 0) break;
    }
    if (strcmp(state, "fails") == 0) return EAI_AGAIN;
    if (strcmp(state, "denies") == 0) return EAI_NONAME;
    if (strcmp(state, "lags") == 0) sleep(1);
    int result = real(address, service, hints, found);
    record_answer(control, name);
    return result;
}
