//go:build full

package messages

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
)

func TestTakeRemovesOnlyWhatWasWritten(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string]string{"taken-limited": "--type quorum --argument x-delivery-limit=0", "taken-temporary": "--auto-delete"} {
		run(t, "", "queue create "+name+" "+flags)
		run(t, numbers(0, 100), "produce "+name)
		full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
		check(t, err)
		defer full.Close()
		for _, format := range []string{"", "--json", "--body"} {
			p := command(t, "queue get "+name+" --take --count 100 "+format)
			p.Stdout = full
			if p.Run() == nil {
				t.Errorf("%s %s: the command succeeded on a full disk", name, format)
			}
			contains(t, p.log.String(), "no space left", "100 messages will return")
		}

		first := strings.TrimSpace(numbers(0, 1))
		p, out := startPiped(t, "queue get "+name+" --take --count 100 --body")
		_, err = io.ReadFull(out, make([]byte, len(first)+1)) // one byte of the second message
		check(t, errors.Join(err, out.Close(), p.Wait()))

		contains(t, run(t, "", "queue get "+name+" --take --json"), `"payload": "message-00000001"`, `"payload_bytes": 16`, `"message_count": 98`)
		if got, want := run(t, "", "queue get "+name+" --take --count 200 --body"), strings.ReplaceAll(numbers(2, 100), "\n", ""); got != want {
			t.Errorf("%s: the remaining messages are %q, want %q", name, got, want)
		}
		refused(t, "queue get "+name+" --take", "has no ready messages")
	}
}
