package uptime

import (
	"time"

	"golang.org/x/sys/unix"

	"trine/internal/core"
)

// sinceBoot returns the time since the machine booted, including suspends.
func sinceBoot() time.Duration {
	var t unix.Timespec
	err := unix.ClockGettime(bootClock, &t)
	core.Assert(err == nil, "failed to read the time since boot: %v", err)
	return time.Duration(t.Nano())
}
