package links

import (
	"errors"
	"fmt"

	"trine/internal/core"
)

// kindError is an error whose text is written for users, and that has a kind.
type kindError struct {
	text string
	kind core.Kind

	interrupted bool
}

func (e *kindError) Error() string { return e.text }
func (e *kindError) Unwrap() error { return &core.Error{Kind: e.kind} }

// Errorf returns an error with exactly the formatted text, for which core.KindOf returns kind.
func Errorf(kind core.Kind, format string, args ...any) error {
	return &kindError{text: fmt.Sprintf(format, args...), kind: kind}
}

func interruption(format string, args ...any) error {
	return &kindError{text: fmt.Sprintf(format, args...), kind: core.Unknown, interrupted: true}
}

// Interrupted reports whether a command ended because its node failed or stopped running the link. The command may
// have taken effect, and may continue on another node.
func Interrupted(err error) bool {
	var e *kindError
	return errors.As(err, &e) && e.interrupted
}

func notFound(name string) error { return Errorf(core.NotExist, "link %q not found", name) }

// errNotHere means that a request reached a node that does not run the link. Nothing was done.
var errNotHere = errors.New("the link does not run on this node")
