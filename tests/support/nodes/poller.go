package nodes

import (
	"errors"
	"testing"
	"time"
)

// Poller repeats an attempt until it succeeds. A test package chooses its durations once:
//
//	var eventually = nodes.Poller{Timeout: time.Minute, Interval: 50 * time.Millisecond}.Eventually
type Poller struct {
	Timeout  time.Duration // starts when the first attempt has failed
	Interval time.Duration // the pause between attempts
}

// Poll calls try until it returns nil or the timeout expires, and returns the last result.
func (p Poller) Poll(try func() error) error {
	err := try()
	for deadline := time.Now().Add(p.Timeout); err != nil && time.Now().Before(deadline); err = try() {
		time.Sleep(p.Interval)
	}
	return err
}

// Eventually waits until try returns nil. After the timeout, it stops the test with the last error.
func (p Poller) Eventually(t testing.TB, try func() error) {
	t.Helper()
	Check(t, p.Poll(try))
}

// Await is like Eventually, but the failure also says what the test was waiting for.
func (p Poller) Await(t testing.TB, what string, try func() error) {
	t.Helper()
	if err := p.Poll(try); err != nil {
		t.Fatalf("timed out waiting for %s: %v", what, err)
	}
}

// Until waits until done returns true. After the timeout, it stops the test with the description of the condition.
func (p Poller) Until(t testing.TB, condition string, done func() bool) {
	t.Helper()
	p.Eventually(t, func() error {
		if !done() {
			return errors.New("timed out waiting until " + condition)
		}
		return nil
	})
}
