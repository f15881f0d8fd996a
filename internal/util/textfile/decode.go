package textfile

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const byteOrderMark = "\ufeff"

// NewReader removes a byte order mark from r, and converts UTF-16 that starts with one to UTF-8. It leaves all other
// bytes unchanged, and never waits for more than a line of input.
func NewReader(r io.Reader) io.Reader {
	b := bufio.NewReader(r)
	switch head, err := b.Peek(1); {
	case err == io.EOF:
		return bytes.NewReader(nil) // a terminal reports the end of input only once
	case err == nil && strings.IndexByte("\xef\xfe\xff", head[0]) < 0:
		return b // BOMOverride waits for three bytes, which the answer "y" does not have
	}
	return transform.NewReader(b, unicode.BOMOverride(transform.Nop))
}

// Decode is NewReader for a whole text, and also converts CRLF to LF. It removes byte order marks from the start of each
// line, because files with one are often concatenated. Undecodable input results in invalid UTF-8, which Check reports.
func Decode(b []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), b) // the decoders replace invalid input instead of failing
	if bytes.HasPrefix(b, []byte("\xff\xfe")) || bytes.HasPrefix(b, []byte("\xfe\xff")) {
		text = bytes.ReplaceAll(text, []byte("\ufffd"), []byte("\xff"))
	}
	decoded := make([]byte, 0, len(text))
	for len(text) > 0 {
		n, line, _ := bufio.ScanLines(text, true)
		decoded = append(decoded, bytes.TrimLeft(line, byteOrderMark)...)
		if text[n-1] == '\n' {
			decoded = append(decoded, '\n')
		}
		text = text[n:]
	}
	return decoded
}

// TOML is the syntax of a TOML file, for Check.
var TOML = regexp.MustCompile(`(?s)"""(?:\\.|[^\\])*?"{3,5}|'{3}.*?'{3,5}|"(?:\\.|[^\\"\n])*"|'[^'\n]*'|(#[^\r\n]*)`)

// Check returns a decoded text in which the comments with undecodable bytes are blank. It fails, with the line, if
// such bytes are elsewhere, or if a line ends with CR alone. The first group of syntax matches a comment, and
// its other alternatives match the text in which no comment can start, such as strings. A format without
// comments has a nil syntax.
func Check(name string, text []byte, syntax *regexp.Regexp) ([]byte, error) {
	if syntax != nil && !utf8.Valid(text) {
		text = bytes.Clone(text)
		for _, m := range syntax.FindAllSubmatchIndex(text, -1) {
			if m[2] >= 0 && !utf8.Valid(text[m[2]:m[3]]) {
				copy(text[m[2]+1:m[3]], bytes.Repeat([]byte(" "), m[3]-m[2]))
			}
		}
	}
	number := 0
	for line := range bytes.Lines(text) {
		switch number++; {
		case !utf8.Valid(line):
			return nil, fmt.Errorf("%s, line %d: invalid character encoding; save the text as UTF-8", name, number)
		case bytes.IndexByte(line, '\r') >= 0:
			return nil, fmt.Errorf("%s, line %d: carriage return without a line feed; save the text with LF or CRLF line endings", name, number)
		}
	}
	return text, nil
}
