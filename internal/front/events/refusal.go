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

// Why gives the reason in an error, without what was tried with whom where it says that apart.
func Why(err error) string {
	if e := (*core.Error)(nil); errors.As(err, &e) && e.Detail != "" {
		return e.Detail
	}
	return err.Error()
}
