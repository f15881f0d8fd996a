package messages

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"trine/internal/front/bulk"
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
