//go:build !linux

package uptime

import "golang.org/x/sys/unix"

// On macOS, this clock continues while the machine sleeps.
const bootClock = unix.CLOCK_MONOTONIC
