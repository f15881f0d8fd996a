package term

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
)

func TestEscaperReplacesOnlyControlCharacters(t *testing.T) {
	for in, want := range map[string]string{
		"a\tb\n":              "a\tb\n",
		"größe 队列 \ufffd":     "größe 队列 \ufffd",
		"\x1b[2J\a\r\x00\x7f": `\u001b[2J\u0007\u000d\u0000\u007f`,
		"\u009b2J \u202eabc":  `\u009b2J \u202eabc`,
		"\x9b2J":              `\x9b2J`,
	} {
		var got strings.Builder
		if n, err := io.WriteString(escaper{&got}, in); err != nil || n != len(in) || got.String() != want {
			t.Errorf("Write(%q) = %d, %v and wrote %q; want %q", in, n, err, got.String(), want)
		}
	}
}

func TestEscapedJSONKeepsItsValue(t *testing.T) {
	const want = "\x1b\x7f\u009b\\\u202e"
	var out strings.Builder
	if err := JSON(escaper{&out}, want); err != nil {
		t.Fatal(err)
	}
	var got string
	if err := json.Unmarshal([]byte(out.String()), &got); err != nil || got != want {
		t.Errorf("%s decodes to %q, %v; want %q", out.String(), got, err, want)
	}
}
