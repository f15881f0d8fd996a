package inventory

import (
	"strings"
	"testing"
)

func TestWrongEntriesAreReported(t *testing.T) {
	for text, want := range map[string]string{
		"# comment\n\nserved\nother | unsupported: a reason\n": "",

		"other":                          "neither served",
		"served | unsupported: a reason": "is served, but",
		"other | unsupported: ":          "REASON",
		"served\nserved":                 "twice",
		"# comment":                      "empty",
	} {
		_, problems := compare(text, func(entry string) bool { return entry == "served" })
		got := strings.Join(problems, "\n")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
