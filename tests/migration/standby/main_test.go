package standby

import (
	"os"
	"slices"
	"strings"
	"testing"

	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// mustFail runs a command, and checks that it fails with an error that contains want.
func mustFail(t *testing.T, s *site.Site, input, want string, args ...string) {
	t.Helper()
	if _, err := s.Try(input, args...); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("trine %s: got %v, want an error with %q", strings.Join(args, " "), err, want)
	}
}

func mustContain(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in:\n%s", want, text)
		}
	}
}

// mustHave checks the bodies in a topic with one partition, or with --peek in a queue.
func mustHave(t *testing.T, s *site.Site, want string, args ...string) {
	t.Helper()
	if !slices.Contains(args, "--peek") {
		args = append(args, "--ack")
	}
	if got := strings.Join(strings.Fields(s.Run(t, append([]string{"consume"}, args...)...)), " "); got != want {
		t.Errorf("%s at %s: got %q, want %q", args[0], s.Hosts[0], got, want)
	}
}
