//go:build full

package rabbitmqclients

import (
	"reflect"
	"strconv"
	"testing"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// must returns a function that returns the value, or fails the test with the error: must(open())(t).
func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		check(t, err)
		return value
	}
}

func equal[T any](t *testing.T, want, got T) {
	t.Helper()
	if !reflect.DeepEqual(want, got) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

// eventually polls until a value is as expected.
func eventually[T comparable](t *testing.T, want T, value func() T) {
	t.Helper()
	got := value()
	for deadline := time.Now().Add(timeout); got != want && time.Now().Before(deadline); got = value() {
		time.Sleep(50 * time.Millisecond)
	}
	equal(t, want, got)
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
