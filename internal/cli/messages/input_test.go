package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"trine/internal/service/bulk"
)

func scanAll(delimiter string, r io.Reader) (tokens []string, err error) {
	in := input{formatFlags: formatFlags{delimiter: []byte(delimiter)}, bytesMax: 1 << 20}
	scanner := in.newScanner(r)
	for scanner.Scan() {
		tokens = append(tokens, scanner.Text())
	}
	return tokens, scanner.Err()
}

func TestScannerSplitsTextAndExactBytes(t *testing.T) {
	for _, c := range []struct {
		delimiter, input string
		want             []string
	}{
		{"", "", nil},
		{"", "a\n\nb", []string{"a", "", "b"}},
		{"", "\xef\xbb\xbfa\r\nb\r\n", []string{"a", "b"}},
		{"", "\xff\xfe\xe9\x00\r\x00\n\x00", []string{"é"}},
		{"", "\xef\xffa\n", []string{"\xef\xffa"}},
		{"", "a\rb\n", []string{"a\rb"}},
		{"\n", "\xef\xbb\xbfa\r\n", []string{"\xef\xbb\xbfa\r"}},
		{"--", "a-b--\n--c-", []string{"a-b", "\n", "c-"}},
	} {
		got, err := scanAll(c.delimiter, iotest.OneByteReader(strings.NewReader(c.input)))
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%q split at %q: got %q, %v; want %q", c.input, c.delimiter, got, err, c.want)
		}
	}
}

func TestScannerDropsALineThatAReadErrorTruncated(t *testing.T) {
	failure := errors.New("I/O error")
	got, err := scanAll("", io.MultiReader(strings.NewReader("whole\npart"), iotest.ErrReader(failure)))
	if err != failure || !slices.Equal(got, []string{"whole"}) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestInvalidJSONLinesAreExplained(t *testing.T) {
	for line, want := range map[string]string{
		`{}`:                                 "exactly one of body and body_base64",
		`{"body":null,"body_base64":"AA=="}`: "exactly one of body and body_base64",
		`{"body":{"id":1}}`:                  `field "body" cannot be a JSON object`,
		`[{"body":"a"}]`:                     "got a JSON array",
		`{`:                                  "must be on one line",
		`{"body":"a"}{"body":"b"}`:           "text after the object",
		"{\"body\":\"\xe9\"}":                "not UTF-8",
		`{"body":"a","partition":-2}`:        "out of range",
	} {
		if _, err := new(input).parseJSON([]byte(line), &bulk.Message{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

func TestUnescapeAcceptsCommonDelimiters(t *testing.T) {
	for text, want := range map[string]string{`\0`: "\x00", `\r\n`: "\r\n", `\xff`: "\xff", `é"\\`: `é"\`, `\036`: "\x1e"} {
		if got, err := unescape("delimiter", text); err != nil || string(got) != want {
			t.Errorf("%s: got %q, %v", text, got, err)
		}
	}
}

func TestInterruptAfterEndOfPipeDropsIncompleteMessage(t *testing.T) {
	for _, c := range []struct {
		delimiter, input string
		interrupt        bool
		want             []string
		wantWait         time.Duration
	}{
		{"", "whole\nhal", true, []string{"whole"}, interruptGrace / 2},
		{"--", "whole--half-", true, []string{"whole"}, interruptGrace / 2},
		{"", "whole\nlast", false, []string{"whole", "last"}, interruptGrace},
		{"--", "whole--", false, []string{"whole"}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, w, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			fmt.Fprint(w, c.input)
			w.Close()
			interrupted, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			if c.interrupt {
				time.AfterFunc(interruptGrace/2, interrupt)
			}
			start := time.Now()
			got, err := scanAll(c.delimiter, guardEOF(interrupted, r, cmp.Or(c.delimiter, "\n")))
			if waited := time.Since(start); !slices.Equal(got, c.want) || (err != nil) != c.interrupt || waited != c.wantWait {
				t.Errorf("%q: got %q, %v after %v; want %q after %v", c.input, got, err, waited, c.want, c.wantWait)
			}
		})
	}
}
