package declare

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"trine/internal/protocol/rabbitmq/wire"
)

// TestConsoleOffersAllQueueArguments keeps the console's "Create queue" dialog in step with rules.
func TestConsoleOffersAllQueueArguments(t *testing.T) {
	source, err := os.ReadFile("../../../admin/console/static/pages/arguments.js")
	if err != nil {
		t.Fatal(err)
	}
	// These are accepted for compatibility, and have no effect or are aliases. The dialog takes them as free-form arguments.
	omitted := []string{"x-queue-mode", "x-queue-version", "x-queue-master-locator", "x-max-in-memory-length",
		"x-max-in-memory-bytes", "x-stream-filter-size-bytes"}
	type field struct{ kinds, rest string }
	offered := map[string]field{}
	for _, m := range regexp.MustCompile(`\{ name: '([^']+)', queues: '(\w+)'([^}]*)\}`).FindAllStringSubmatch(string(source), -1) {
		offered[m[1]] = field{m[2], m[3]}
	}
	delete(offered, "x-consumer-timeout") // effective, but not validated
	options, option := regexp.MustCompile(`options: \[\[.*?\](.*)\]`), regexp.MustCompile(`'([^']+)'`)
	for _, r := range rules {
		f, found := offered[r.name]
		delete(offered, r.name)
		if !found && slices.Contains(omitted, r.name) {
			continue
		}
		if f.kinds != r.kinds {
			t.Errorf("%s: the console offers it for queue types %q, want %q", r.name, f.kinds, r.kinds)
		}
		for _, m := range option.FindAllStringSubmatch(options.ReplaceAllString(options.FindString(f.rest), "$1"), -1) {
			if reason := r.check(wire.Value{Type: wire.TypeString, Raw: []byte(m[1])}); reason != "" {
				t.Errorf("%s: the console offers the invalid value %q: %s", r.name, m[1], reason)
			}
		}
	}
	for name := range offered {
		t.Errorf("the console offers the unknown argument %s", name)
	}
}
