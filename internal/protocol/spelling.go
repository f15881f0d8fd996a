package protocol

import (
	"fmt"
	"slices"

	"github.com/agnivade/levenshtein"
)

// Nearest returns the name that is most similar to a misspelled one, or "" if none is similar.
func Nearest(wrong string, names []string) string {
	best, least := "", max(2, len(wrong)/5)+1
	for _, name := range slices.Sorted(slices.Values(names)) {
		if d := levenshtein.ComputeDistance(wrong, name); d < least {
			best, least = name, d
		}
	}
	return best
}

// UnknownSetting returns the error for a setting that is not among the accepted ones. page is the manual page that
// lists them.
func UnknownSetting(name string, accepted []string, page string) error {
	hint := ""
	if like := Nearest(name, accepted); like != "" {
		hint = fmt.Sprintf(" (did you mean %q?)", like)
	}
	return fmt.Errorf("unknown setting %q%s; see %s", name, hint, page)
}
