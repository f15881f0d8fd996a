//go:build !linux

package socket

import "time"

// inputAge returns 0, because only Linux reports when a socket last received data.
func inputAge(uintptr) time.Duration { return 0 }
