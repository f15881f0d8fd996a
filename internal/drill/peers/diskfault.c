// A library for LD_PRELOAD that gives another broker the disk faults of vfs.ControlledFS.
//
// DISK_FAULT_FILE names the control file. While it contains "stalled", writes and flushes of the files
// below DISK_FAULT_DIR block. While it contains a duration such as "300ms", each flush takes that long.
// Stores to memory-mapped files cannot be intercepted; only their flush (msync) is.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { POLL_MS = 10, STALLED = -1, MAPPED = -1 };

// current_delay returns the flush delay in milliseconds, or STALLED.
static long current_delay(void) {
	static atomic_long delay, loaded;
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	long now_ms = now.tv_sec * 1000 + now.tv_nsec / 1000000;
	if (now_ms - loaded < POLL_MS) return delay;
	loaded = now_ms;
	const char *name = getenv("DISK_FAULT_FILE");
	int fd = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
	if (fd < 0) return delay;
	char text[32] = "";
	if (read(fd, text, sizeof text - 1) >= 0) delay = strcmp(text, "stalled") == 0 ? STALLED : strtol(text, NULL, 10);
	close(fd);
	return delay;
}

static bool on_faulty_disk(int fd) {
	if (fd == MAPPED) return true;
	char link[32], path[PATH_MAX] = "";
	const char *dir = getenv("DISK_FAULT_DIR");
	snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	return dir && readlink(link, path, sizeof path - 1) > 0 && strncmp(path, dir, strlen(dir)) == 0;
}

static void sleep_ms(long ms) {
	struct timespec left = {ms / 1000, ms % 1000 * 1000000};
	while (nanosleep(&left, &left) < 0 && errno == EINTR) continue;
}

static void inject(int fd, bool flush) {
	int saved = errno;
	long delay = current_delay();
	if ((delay == STALLED || (flush && delay > 0)) && on_faulty_disk(fd)) {
		while ((delay = current_delay()) == STALLED) sleep_ms(POLL_MS);
		if (flush) sleep_ms(delay);
	}
	errno = saved;
}

// WRAP defines a function that injects the fault and then calls the C library's function of that name.
#define WRAP(result, name, parameters, arguments, fd, flush) \
	result name parameters { \
		static result(*_Atomic next) parameters; \
		if (!next) next = dlsym(RTLD_NEXT, #name); \
		inject(fd, flush); \
		return next arguments; \
	}

WRAP(ssize_t, write, (int fd, const void *b, size_t n), (fd, b, n), fd, false)
WRAP(ssize_t, writev, (int fd, const struct iovec *v, int n), (fd, v, n), fd, false)
WRAP(ssize_t, pwrite, (int fd, const void *b, size_t n, off_t at), (fd, b, n, at), fd, false)
WRAP(ssize_t, pwrite64, (int fd, const void *b, size_t n, off64_t at), (fd, b, n, at), fd, false)
WRAP(ssize_t, pwritev, (int fd, const struct iovec *v, int n, off_t at), (fd, v, n, at), fd, false)
WRAP(ssize_t, pwritev64, (int fd, const struct iovec *v, int n, off64_t at), (fd, v, n, at), fd, false)
WRAP(int, ftruncate, (int fd, off_t size), (fd, size), fd, false)
WRAP(int, ftruncate64, (int fd, off64_t size), (fd, size), fd, false)
WRAP(int, fsync, (int fd), (fd), fd, true)
WRAP(int, fdatasync, (int fd), (fd), fd, true)
WRAP(int, msync, (void *at, size_t n, int flags), (at, n, flags), MAPPED, true)
