package textfile

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// DecodeSecret is Decode for a cluster secret. It also guesses UTF-16 without a byte order mark and Windows-1252,
// and accepts CR as a line ending. Existing clusters derive their keys from its result, so that must never change.
func DecodeSecret(b []byte) string {
	var e encoding.Encoding = unicode.UTF8
	oneZero := len(b) >= 2 && b[0] != '\n' && (b[0] == 0) != (b[1] == 0)
	switch {
	case bytes.HasPrefix(b, []byte("\xff\xfe")), oneZero && b[1] == 0:
		e = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	case bytes.HasPrefix(b, []byte("\xfe\xff")), oneZero:
		e = unicode.UTF16(unicode.BigEndian, unicode.UseBOM)
	case !utf8.Valid(b) && !bytes.HasPrefix(b, []byte(byteOrderMark)):
		e = charmap.Windows1252
	}
	b, _ = e.NewDecoder().Bytes(b) // the decoders replace invalid input instead of failing
	text := string(b)
	for _, old := range []string{"\r\n", "\r", "\n" + byteOrderMark} {
		text = strings.ReplaceAll(text, old, "\n")
	}
	return strings.TrimLeft(text, byteOrderMark)
}

// ReadSecret returns the content of a file, converted by DecodeSecret.
func ReadSecret(name string) (string, error) {
	b, err := ReadRaw(name)
	return DecodeSecret(b), err
}
