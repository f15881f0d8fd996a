//go:build full

package rabbitmqclients

import (
	"fmt"
	"reflect"
	"strconv"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

var check = nodes.Check

func equal[T any](t *testing.T, want, got T) {
	t.Helper()
	if !reflect.DeepEqual(want, got) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

// awaitValue polls until a value is as expected.
func awaitValue[T comparable](t *testing.T, want T, value func() T) {
	t.Helper()
	nodes.Poller{Timeout: timeout, Interval: 50 * time.Millisecond}.Eventually(t, func() error {
		if got := value(); got != want {
			return fmt.Errorf("got %+v, want %+v", got, want)
		}
		return nil
	})
}

func take[T any](t *testing.T, from <-chan T, count int) (taken []T) {
	t.Helper()
	for len(taken) < count {
		select {
		case next := <-from:
			taken = append(taken, next)
		case <-time.After(timeout):
			t.Fatalf("timed out after %d of %d items", len(taken), count)
		}
	}
	return taken
}

// numbers returns the numbers from start up to, but not including, end.
func numbers(start, end int) (all []string) {
	for n := start; n < end; n++ {
		all = append(all, strconv.Itoa(n))
	}
	return all
}

// tail returns the end of a long output.
func tail(output string) string { return output[max(0, len(output)-8000):] }
