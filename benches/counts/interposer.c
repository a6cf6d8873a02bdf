// Loaded into a member that runs under callgrind (member.py). It counts copied bytes, reports on request, and slows down the clock.
//
// The work of timers grows with the duration of a measurement, which depends on the host. So from the first request on, a second lasts
// SLOWDOWN seconds for the member. It then does only what its clients ask for.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include <valgrind/callgrind.h>

static const int64_t SLOWDOWN = 2000;
static const int64_t SECOND = 1000000000;
// Unoptimised code also calls memcpy to move its variables. This leaves values and large futures.
static const size_t COPY_MIN = 2000;

static _Atomic uint64_t copied;
// The real monotonic time from which the clock is slow, in nanoseconds; zero before.
static _Atomic int64_t slow_since;

// Declares `real`, the function of the C library with this name.
#define REAL(name)                \
    static __typeof__(name) *real; \
    if (!real) real = dlsym(RTLD_NEXT, #name)

static int64_t nanoseconds(const struct timespec *time) { return time->tv_sec * SECOND + time->tv_nsec; }

static struct timespec timespec_of(int64_t time) { return (struct timespec){time / SECOND, time % SECOND}; }

void *memmove(void *to, const void *from, size_t length) {
    REAL(memmove);
    if (length >= COPY_MIN) copied += length;
    return real(to, from, length);
}

void *memcpy(void *to, const void *from, size_t length) __attribute__((alias("memmove")));

int clock_gettime(clockid_t clock, struct timespec *time) {
    REAL(clock_gettime);
    int result = real(clock, time);
    if (slow_since && clock == CLOCK_MONOTONIC) *time = timespec_of(slow_since + (nanoseconds(time) - slow_since) / SLOWDOWN);
    return result;
}

int epoll_wait(int poll, struct epoll_event *events, int count, int timeout_ms) {
    if (slow_since && timeout_ms > 0) timeout_ms = timeout_ms < INT32_MAX / SLOWDOWN ? timeout_ms * SLOWDOWN : -1;
    return epoll_pwait(poll, events, count, timeout_ms, NULL);
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *rest) {
    REAL(clock_nanosleep);
    struct timespec longer = timespec_of(nanoseconds(time) * SLOWDOWN);
    return real(clock, flags, slow_since && !(flags & TIMER_ABSTIME) ? &longer : time, rest);
}

int nanosleep(const struct timespec *time, struct timespec *rest) {
    return (errno = clock_nanosleep(CLOCK_MONOTONIC, 0, time, rest)) ? -1 : 0;
}

// Rust's threads wait with futexes: until a time with FUTEX_WAIT_BITSET, and for a duration with FUTEX_WAIT.
long syscall(long number, ...) {
    REAL(syscall);
    long words[6];
    va_list arguments;
    va_start(arguments, number);
    for (int i = 0; i < 6; i++) words[i] = va_arg(arguments, long);
    va_end(arguments);
    struct timespec timeout;
    int operation = words[1] & FUTEX_CMD_MASK;
    if (slow_since && number == SYS_futex && words[3] && (operation == FUTEX_WAIT || operation == FUTEX_WAIT_BITSET)) {
        int64_t origin = operation == FUTEX_WAIT ? 0 : slow_since;
        int64_t wait = nanoseconds((struct timespec *)words[3]) - origin;
        timeout = timespec_of(origin + (wait > 0 ? wait * SLOWDOWN : 0));
        words[3] = (long)&timeout;
    }
    return real(number, words[0], words[1], words[2], words[3], words[4], words[5]);
}

// For each byte from the socket: lets callgrind write its counts since the last one, and answers with the copied bytes.
static void *report(void *socket_number) {
    int socket = atoi(socket_number);
    for (char request; read(socket, &request, 1) == 1;) {
        if (!slow_since) {
            struct timespec now;
            clock_gettime(CLOCK_MONOTONIC, &now);
            slow_since = nanoseconds(&now);
            CALLGRIND_START_INSTRUMENTATION;
        }
        CALLGRIND_DUMP_STATS;
        uint64_t bytes = copied;
        copied -= bytes;
        if (write(socket, &bytes, sizeof bytes) < 0) break;
    }
    // The script has ended.
    _exit(0);
}

// valgrind 3.19 removes the vDSO, but passes on PR_GET_AUXV, where rustix would find its address and crash. With the error of older
// kernels, rustix reads /proc/self/auxv, which valgrind corrects.
static void hide_vdso(void) {
    const uint32_t get_auxv = 0x41555856;
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_prctl, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, get_auxv, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){sizeof rules / sizeof *rules, rules});
}

__attribute__((constructor)) static void start(void) {
    pthread_t thread;
    // The programs that start valgrind load this library, too.
    if (!RUNNING_ON_VALGRIND) return;
    hide_vdso();
    pthread_create(&thread, NULL, report, getenv("COUNTS_SOCKET"));
}
