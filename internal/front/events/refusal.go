package events

import (
	"errors"

	"trine/internal/core"
)

// Refusal is what a client was refused.
type Refusal struct {
	User  string // as far as it is known
	Asked string // login, or a request's name
	Text  string // why

	Remedy *Remedy // set if a permission was missing
}

// Why returns the detail of a core.Error without its operation and object, or the whole text of any other error.
func Why(err error) string {
	if e := (*core.Error)(nil); errors.As(err, &e) && e.Detail != "" {
		return e.Detail
	}
	return err.Error()
}
