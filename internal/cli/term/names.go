package term

import (
	"fmt"

	"trine/internal/protocol"
)

// This file finds what people mean by a name.

// NearestName returns the name that somebody who wrote wrong most likely meant; "" where none is near.
func NearestName(wrong string, names []string) string {
	return protocol.Nearest(wrong, names)
}

// MissingName says that something is not there, and what is like it.
func MissingName(what, name string, known []string) error {
	if like := NearestName(name, known); like != "" {
		return fmt.Errorf("%s not found; did you mean %q?", what, like)
	}
	return fmt.Errorf("%s not found", what)
}
