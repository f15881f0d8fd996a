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
}

func (e *kindError) Error() string { return e.text }
func (e *kindError) Unwrap() error { return &core.Error{Kind: e.kind} }

// Errorf returns an error with exactly the formatted text, for which core.KindOf returns kind.
func Errorf(kind core.Kind, format string, args ...any) error {
	return &kindError{fmt.Sprintf(format, args...), kind}
}

func notFound(name string) error { return Errorf(core.NotExist, "link %q not found", name) }

// errNotHere means that a request reached a node that does not run the link. Nothing was done.
var errNotHere = errors.New("the link does not run on this node")
