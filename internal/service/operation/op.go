package operation

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// None is the result of an operation that has none.
type None = struct{}

// Op is a validated change that has not been made yet. The zero value changes nothing.
type Op[R any] struct {
	Steps
	Result R // set by the planning function or by a step, and valid once Apply has succeeded
}

// Single returns an operation with one step, which also yields the result.
func Single[R any](apply func(context.Context) (R, error), changes ...Change) *Op[R] {
	op := new(Op[R])
	op.Add(func(ctx context.Context) (err error) {
		op.Result, err = apply(ctx)
		return err
	}, changes...)
	return op
}

// Steps is the part of an Op that does not depend on the type of its result.
type Steps struct {
	steps    []step
	warnings []string
}

type step struct {
	changes []Change
	apply   func(context.Context) error
}

// Add appends a step, which makes the described changes. If it cannot make them atomically, its error should be a
// PartialError. A step without changes is not part of the plan, but still runs.
func (s *Steps) Add(apply func(context.Context) error, changes ...Change) {
	for i := range changes {
		changes[i].Text = changes[i].text()
	}
	s.steps = append(s.steps, step{changes, apply})
}

// Warn adds a consequence that the user may not expect.
func (s *Steps) Warn(format string, args ...any) {
	s.warnings = append(s.warnings, fmt.Sprintf(format, args...))
}

// Include appends the steps and warnings of another operation.
func (s *Steps) Include(other Steps) {
	s.steps = append(s.steps, other.steps...)
	s.warnings = append(s.warnings, other.warnings...)
}

// Plan describes what Apply would do.
func (s *Steps) Plan() *Plan {
	p := &Plan{Changes: []Change{}, Warnings: s.warnings}
	for _, step := range s.steps {
		p.Add(step.changes...)
	}
	p.Confirmation = confirmationOf(p).String()
	return p
}

// Apply runs the steps in order, and stops at the first error. If something has changed by then, that is a PartialError.
func (s *Steps) Apply(ctx context.Context) error {
	var done []Change
	for _, step := range s.steps {
		if err := step.apply(ctx); err != nil {
			return Partial(done, err)
		}
		done = append(done, step.changes...)
	}
	return nil
}

// PartialError is the error of an operation that failed after it had made some of its changes.
type PartialError struct {
	Done []Change
	Err  error
}

// Partial returns err with the changes that were made before it occurred, if there are any.
func Partial(done []Change, err error) error {
	if inner, ok := err.(*PartialError); ok {
		done, err = slices.Concat(done, inner.Done), inner.Err
	}
	if err == nil || len(done) == 0 {
		return err
	}
	return &PartialError{Done: done, Err: err}
}

// namedChangesMax limits the changes that the text of a PartialError lists.
const namedChangesMax = 5

func (e *PartialError) Error() string {
	var texts []string
	for _, c := range e.Done[:min(len(e.Done), namedChangesMax)] {
		texts = append(texts, c.text())
	}
	if more := len(e.Done) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	return fmt.Sprintf("%v; repeat the request to finish it (already done: %s)", e.Err, strings.Join(texts, "; "))
}

func (e *PartialError) Unwrap() error { return e.Err }
