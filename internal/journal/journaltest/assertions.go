package journaltest

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

// Expect compares two values by their default format, so want may be the text of got.
func Expect(t testing.TB, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// ExpectError requires an error that contains a text, or none if the text is empty.
func ExpectError(t testing.TB, what string, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Errorf("%s: got the error %v, want %q", what, err, text)
	}
}

// ExpectBytes stops the test if two byte slices differ.
func ExpectBytes(t *testing.T, what string, got, want []byte) {
	t.Helper()
	if !bytes.Equal(got, want) {
		t.Fatalf("%s:\n got %x\nwant %x", what, got, want)
	}
}
