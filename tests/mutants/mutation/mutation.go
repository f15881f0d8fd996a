// Package mutation contains the switches that tests/mutants compiles into a copy of the source.
//
// Each function replaces an operator or guards a statement. It returns the original result unless the mutant with the given number is
// enabled. The environment variable MUTANTS_ENABLED lists the enabled numbers. If MUTANTS_REACHED names a file, the
// number of each mutant that has or would have made a difference is appended to it.
package mutation

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
)

// Max is the number of mutants that a binary can contain.
const Max = 1 << 16

var (
	enabled [Max]bool
	reached [Max]atomic.Bool
	report  *os.File
)

func init() {
	for _, field := range strings.Fields(os.Getenv("MUTANTS_ENABLED")) {
		n, err := strconv.Atoi(field)
		must(err)
		enabled[n] = true
	}
	if path := os.Getenv("MUTANTS_REACHED"); path != "" {
		var err error
		report, err = os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
		must(err)
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// active records that a mutant makes a difference here, and reports whether it is enabled.
func active(n int) bool {
	if report != nil && !reached[n].Load() && !reached[n].Swap(true) {
		_, err := report.WriteString(strconv.Itoa(n) + "\n")
		must(err)
	}
	return enabled[n]
}

// Replace changes a condition to another one.
func Replace(n int, original, mutated bool) bool {
	if original != mutated && active(n) {
		return mutated
	}
	return original
}

// ReplaceFunc changes a function to another one.
func ReplaceFunc[F any](n int, original, mutated F) F {
	if active(n) {
		return mutated
	}
	return original
}

// Keep reports whether to execute a statement.
func Keep(n int) bool { return !active(n) }

// Negate negates a comparison.
func Negate(n int, result bool) bool { return result != active(n) }

// Less changes < to <=.
func Less[T cmp.Ordered](n int, a, b T) bool { return a < b || a == b && active(n) }

// LessOrEqual changes <= to <.
func LessOrEqual[T cmp.Ordered](n int, a, b T) bool { return a < b || a == b && !active(n) }

// Greater changes > to >=.
func Greater[T cmp.Ordered](n int, a, b T) bool { return Less(n, b, a) }

// GreaterOrEqual changes >= to >.
func GreaterOrEqual[T cmp.Ordered](n int, a, b T) bool { return LessOrEqual(n, b, a) }

// And changes && to ||. It always counts as a difference, because it changes whether b is evaluated.
func And(n int, a bool, b func() bool) bool {
	if active(n) {
		return a || b()
	}
	return a && b()
}

// Or changes || to &&. It always counts as a difference, because it changes whether b is evaluated.
func Or(n int, a bool, b func() bool) bool {
	if active(n) {
		return a && b()
	}
	return a || b()
}

type integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~uintptr
}

type number interface{ integer | ~float32 | ~float64 }

// Add changes + to -.
func Add[T number](n int, a, b T) T {
	if b != 0 && active(n) {
		return a - b
	}
	return a + b
}

// Subtract changes - to +.
func Subtract[T number](n int, a, b T) T {
	if b != 0 && active(n) {
		return a + b
	}
	return a - b
}

// Multiply changes * to /.
func Multiply[T number](n int, a, b T) T {
	if active(n) {
		return a / b
	}
	return a * b
}

// Divide changes / to *.
func Divide[T number](n int, a, b T) T {
	if active(n) {
		return a * b
	}
	return a / b
}

// Remainder changes % to *.
func Remainder[T integer](n int, a, b T) T {
	if active(n) {
		return a * b
	}
	return a % b
}
