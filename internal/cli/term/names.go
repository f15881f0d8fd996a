package term

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/protocol"
)

// This file finds what people mean by a name.

// NearestName returns the name that somebody who wrote wrong most likely meant; "" where none is near.
func NearestName(wrong string, names []string) string {
	if current := CurrentName(wrong); current != wrong && slices.Contains(names, current) {
		return current
	}
	return protocol.Nearest(wrong, names)
}

// MissingName says that something is not there, and what is like it.
func MissingName(what, name string, known []string) error {
	if like := NearestName(name, known); like != "" {
		return fmt.Errorf("%s not found; did you mean %q?", what, like)
	}
	return fmt.Errorf("%s not found", what)
}

// CurrentName returns the name that has replaced that of a flag, key or variable with "copies" or "copy". It is only for
// suggestions, because the former names are not accepted.
func CurrentName(name string) string {
	return strings.NewReplacer("copies", "replicas", "copy", "replica", "COPIES", "REPLICAS", "COPY", "REPLICA").Replace(name)
}
