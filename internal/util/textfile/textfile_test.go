package textfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

var encodings = map[string]encoding.Encoding{
	"UTF-8":                   encoding.Nop,
	"UTF-8 with a mark":       unicode.UTF8BOM,
	"UTF-16LE with a mark":    unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
	"UTF-16BE with a mark":    unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	"UTF-16LE without a mark": unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
	"UTF-16BE without a mark": unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
	"Windows-1252":            charmap.Windows1252,
}

func writeFile(t *testing.T, content string) string {
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestAllEncodingsGiveTheSameText(t *testing.T) {
	const first, text = " pässword €", " pässword €\n\nsecond\n"
	for name, e := range encodings {
		for _, ending := range []string{"\n", "\r\n", "\r"} {
			saved, err := e.NewEncoder().String(strings.ReplaceAll(text, "\n", ending))
			if err != nil {
				t.Fatal(err)
			}
			file := writeFile(t, saved)
			all, err1 := Read(file, SmallMax)
			pem, err2 := ReadPEM(file)
			password, err3 := ReadPassword(file)
			line, err4 := FirstLine(iotest.OneByteReader(strings.NewReader(saved)))
			got := []string{string(all), string(pem), password, line}
			if err := errors.Join(err1, err2, err3, err4); err != nil || !slices.Equal(got, []string{text, text, first, first}) {
				t.Errorf("%s with %q: got %q, %v", name, ending, got, err)
			}
		}
	}
}

func TestConcatenatedFilesLoseAllMarks(t *testing.T) {
	if got := string(Decode([]byte("\ufeff\ufeffa\r\n\ufeffb\ufeffc\r\n"))); got != "a\nb\ufeffc\n" {
		t.Errorf("got %q", got)
	}
}

func TestBinaryAndOversizedInputIsRefused(t *testing.T) {
	binary := writeFile(t, "-----END CERTIFICATE-----\n\x00")
	_, notText := Read(binary, SmallMax)
	_, tooLarge := Read(writeFile(t, strings.Repeat("a", 1025)), 1024)
	_, endless := ReadPEM("/dev/zero")
	_, empty := ReadPassword(writeFile(t, "\ufeff\r\nsecond"))
	_, utf32 := FirstLine(strings.NewReader("\xff\xfe\x00\x00a\x00\x00\x00"))
	_, longLine := FirstLine(strings.NewReader(strings.Repeat("a", SmallMax+1)))
	for want, err := range map[string]error{"not a text file": notText, "limit of 1 KiB": tooLarge, "limit of 4 MiB": endless,
		"is empty": empty, "is not text": utf32, "line is longer": longLine} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := ReadPEM(binary); err != nil {
		t.Errorf("PEM with a trailing zero byte: %v", err)
	}
}

func TestFirstLineDoesNotWaitForMoreInput(t *testing.T) {
	for _, input := range []string{"\n", "a\n", "\xff\xfea\x00\n\x00"} {
		unread := strings.NewReader("more")
		if _, err := FirstLine(io.MultiReader(strings.NewReader(input), unread)); err != nil || unread.Len() == 0 {
			t.Errorf("%q: got %v with %d unread bytes", input, err, unread.Len())
		}
	}
}

func TestLineScannerSplitsAtCROnlyWithoutLF(t *testing.T) {
	const limit = 8
	for input, want := range map[string][]string{
		"a\rb\r\rc":            {"a", "b", "", "c"},
		"a\r":                  {"a"},
		"a\rb\nc\rd":           {"a\rb", "c\rd"},
		"ab\rcd\ref\rg\r\nh\n": {"ab", "cd", "ef", "g", "h"},
		"a\x00\xe9\x00\n":      {"a\x00\xe9\x00"},
	} {
		for _, r := range []io.Reader{strings.NewReader(input), iotest.OneByteReader(strings.NewReader(input))} {
			var got []string
			scanner := NewLineScanner(r, limit)
			for scanner.Scan() {
				got = append(got, scanner.Text())
			}
			if scanner.Err() != nil || !slices.Equal(got, want) {
				t.Errorf("%q: got %q, %v; want %q", input, got, scanner.Err(), want)
			}
		}
	}
}
