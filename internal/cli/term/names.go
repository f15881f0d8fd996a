// Package names finds what people mean by a name.
package names

import (
	"fmt"

	"trine/internal/front/service"
)

// Nearest returns the name that somebody who wrote wrong most likely meant; "" where none is near.
func Nearest(wrong string, names []string) string {
	return service.Nearest(wrong, names)
}

// Missing says that something is not there, and what is like it.
func Missing(what, name string, known []string) error {
	if like := Nearest(name, known); like != "" {
		return fmt.Errorf("there is no %s: did you mean %q?", what, like)
	}
	return fmt.Errorf("there is no %s", what)
}
