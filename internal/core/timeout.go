package core

import "fmt"

// Limits of the failure timeout. The minimum is also the default, so a lease of that length is safe under
// every setting. The maximum leaves time for a failover within the 30 s that a write waits for its outcome.
const (
	FailureTimeoutMin = Second
	FailureTimeoutMax = 20 * Second
)

// FailureTimeoutKey is the metadata entry that stores the FailureTimeout. It is absent until the first change.
const FailureTimeoutKey = "cluster/failure-timeout"

// FailureTimeout is how long a node may be silent before the cluster replaces it. Its three values are
// equal except during a change, and Lease ≤ Target ≤ Wait always holds.
type FailureTimeout struct {
	Target Time // what the operator set
	Lease  Time // how long an answer to a heartbeat supports the sender's lease
	Wait   Time // how long a node must be silent before its peers declare it failed
}

// Changing reports whether Target has not taken full effect yet.
func (t FailureTimeout) Changing() bool { return t.Lease != t.Target || t.Wait != t.Target }

const failureTimeoutFormat = "target=%d lease=%d wait=%d"

// Encode returns the value of the metadata entry.
func (t FailureTimeout) Encode() []byte {
	return fmt.Appendf(nil, failureTimeoutFormat, t.Target/Millisecond, t.Lease/Millisecond, t.Wait/Millisecond)
}

// DecodeFailureTimeout reads the value of the metadata entry. It returns the default if there is none.
func DecodeFailureTimeout(value []byte) FailureTimeout {
	var target, lease, wait Time
	if _, err := fmt.Sscanf(string(value), failureTimeoutFormat, &target, &lease, &wait); err != nil {
		return FailureTimeout{FailureTimeoutMin, FailureTimeoutMin, FailureTimeoutMin}
	}
	return FailureTimeout{target * Millisecond, lease * Millisecond, wait * Millisecond}
}

// CheckFailureTimeout returns an error if a number of milliseconds is outside the limits.
func CheckFailureTimeout(ms int64) *Error {
	if ms < int64(FailureTimeoutMin/Millisecond) || ms > int64(FailureTimeoutMax/Millisecond) {
		return Fail("set failure timeout", Invalid, "%d ms is out of range (use %d s to %d s)",
			ms, FailureTimeoutMin/Second, FailureTimeoutMax/Second)
	}
	return nil
}
