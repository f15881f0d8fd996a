package leaks

import (
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// patience is how long goroutines may take to end: a busy machine leaves some waiting for a processor.
const patience = 30 * time.Second

// None fails the test where a goroutine does not end.
func None(t testing.TB, options ...goleak.Option) {
	t.Helper()
	if err := wait(options); err != nil {
		t.Error(err)
	}
}

// Main runs a package's tests, and fails where a goroutine outlives them.
func Main(m *testing.M) {
	code := m.Run()
	if code == 0 {
		if err := wait(nil); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

func wait(options []goleak.Option) error {
	for end := time.Now().Add(patience); ; {
		err := goleak.Find(options...)
		if err == nil || time.Now().After(end) {
			return err
		}
	}
}
