package protocol

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// Size limits for the files that flags and settings name. They turn a wrong name, such as that of a backup or a
// device, into an error instead of exhausting the memory.
const (
	SmallFileMax = 4 << 20   // configuration, certificates, keys and passwords
	LargeFileMax = 128 << 20 // definitions and reports
)

// ReadFile is os.ReadFile for a file of at most limit bytes.
func ReadFile(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() <= limit { // pipes and devices have no size
		b, err := io.ReadAll(io.LimitReader(f, limit+1))
		if err != nil || int64(len(b)) <= limit {
			return b, err
		}
	}
	return nil, fmt.Errorf("%s is larger than the limit of %d MiB; check the file name", name, limit>>20)
}

// ReadConfig is ReadText for a configuration file, which has a lower size limit.
func ReadConfig(name string) ([]byte, error) { return readText(name, SmallFileMax) }

// ReadText reads a file that people edit, as UTF-8 without a byte order mark and with Unix' line ends:
// Windows' editors save it with a mark, as UTF-16, or in the code page of western languages.
func ReadText(name string) ([]byte, error) { return readText(name, LargeFileMax) }

func readText(name string, limit int64) ([]byte, error) {
	b, err := ReadFile(name, limit)
	if err != nil {
		return nil, err
	}
	if from := textEncoding(b); from != nil {
		if b, err = from.NewDecoder().Bytes(b); err != nil {
			return nil, fmt.Errorf("failed to decode %q as text: %w", name, err)
		}
		b = bytes.TrimPrefix(b, []byte("\ufeff"))
	}
	if bytes.IndexByte(b, 0) >= 0 {
		return nil, fmt.Errorf("%s is not a text file; check the file name", name)
	}
	if bytes.IndexByte(b, '\r') < 0 {
		return b, nil
	}
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n")), nil
}

// textEncoding returns how text is encoded; nil: as UTF-8 without a mark.
func textEncoding(b []byte) encoding.Encoding {
	if len(b) >= 2 && (bytes.HasPrefix(b, []byte{0xff, 0xfe}) || b[0] != 0 && b[1] == 0) {
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	}
	if len(b) >= 2 && (bytes.HasPrefix(b, []byte{0xfe, 0xff}) || b[0] == 0 && b[1] != 0) {
		return unicode.UTF16(unicode.BigEndian, unicode.UseBOM)
	}
	switch {
	case bytes.HasPrefix(b, []byte("\ufeff")):
		return unicode.UTF8BOM
	case !utf8.Valid(b):
		return charmap.Windows1252
	}
	return nil
}
