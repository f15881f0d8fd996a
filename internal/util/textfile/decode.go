package textfile

import (
	"bufio"
	"bytes"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

const byteOrderMark = "\ufeff"

// NewReader removes a byte order mark from r, and converts UTF-16 that starts with one to UTF-8. It leaves all other
// bytes unchanged, and never waits for more than a line of input. For an input that is known to be text, use Decode.
func NewReader(r io.Reader) io.Reader {
	decoded, _ := toUTF8(r, false)
	return decoded
}

// toUTF8 detects the encoding from the first bytes of r, and reports whether they identified it. With guess, it also
// recognizes UTF-16 without a byte order mark.
func toUTF8(r io.Reader, guess bool) (decoded io.Reader, identified bool) {
	b := bufio.NewReader(r)
	startsWith := func(mark string) bool {
		for n := 1; n <= len(mark); n++ {
			if got, _ := b.Peek(n); string(got) != mark[:n] {
				return false
			}
		}
		return true
	}
	head, err := b.Peek(1)
	if err == io.EOF {
		return bytes.NewReader(nil), false // a terminal reports the end of input only once
	}
	if guess && err == nil && head[0] != '\n' {
		head, _ = b.Peek(2)
	}
	oneZero := len(head) == 2 && (head[0] == 0) != (head[1] == 0)
	switch {
	case startsWith("\xff\xfe"), oneZero && head[1] == 0:
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder().Reader(b), true
	case startsWith("\xfe\xff"), oneZero:
		return unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewDecoder().Reader(b), true
	case startsWith(byteOrderMark):
		_, _ = b.Discard(len(byteOrderMark)) // these bytes are buffered
		return b, true
	}
	return b, false
}

// Decode converts UTF-8, UTF-16 or Windows-1252 to UTF-8 with LF line endings. It removes byte order marks from the
// start of each line, because files with one are often concatenated.
func Decode(b []byte) []byte {
	r, identified := toUTF8(bytes.NewReader(b), true)
	b, _ = io.ReadAll(r) // the decoders replace invalid input instead of failing
	return normalize(b, identified)
}

// normalize completes Decode for the output of toUTF8.
func normalize(b []byte, identified bool) []byte {
	switch {
	case utf8.Valid(b):
	case identified:
		b, _ = unicode.UTF8.NewDecoder().Bytes(b)
	default:
		b, _ = charmap.Windows1252.NewDecoder().Bytes(b)
	}
	for _, old := range []string{"\r\n", "\r", "\n" + byteOrderMark} {
		if bytes.Contains(b, []byte(old)) {
			b = bytes.ReplaceAll(b, []byte(old), []byte("\n"))
		}
	}
	return bytes.TrimLeft(b, byteOrderMark)
}
