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
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

var encodings = map[string]encoding.Encoding{
	"UTF-8":                encoding.Nop,
	"UTF-8 with a mark":    unicode.UTF8BOM,
	"UTF-16LE with a mark": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
	"UTF-16BE with a mark": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
}

// guessedEncodings are accepted only for a cluster secret.
var guessedEncodings = map[string]encoding.Encoding{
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
		for _, ending := range []string{"\n", "\r\n"} {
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

func TestLineScannerKeepsLoneCR(t *testing.T) {
	const limit = 8
	for input, want := range map[string][]string{
		"a\rb\r\rc":       {"a\rb\r\rc"},
		"a\rb\nc\rd":      {"a\rb", "c\rd"},
		"a\r\n\nb\n":      {"a", "", "b"},
		"\xff\x01\xe9\n":  {"\xff\x01\xe9"},
		"a\x00\xe9\x00\n": {"a\x00\xe9\x00"},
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

func TestOtherEncodingsAreRefusedWithTheCause(t *testing.T) {
	const unmarked, invalid = "UTF-16 without a byte order mark", "line 1: invalid character encoding"
	for content, want := range map[string]string{"a\x00\n\x00": unmarked, "\x00a\x00\n": unmarked, "p\xe4ss\n": invalid,
		"\ufeffp\xe4ss\n": invalid, "\xff\xfe\x00\xd8a\x00\n\x00": invalid, "a\rb\n": "line 1: carriage return"} {
		file := writeFile(t, content)
		_, err1 := Read(file, SmallMax)
		_, err2 := ReadPassword(file)
		_, err3 := FirstLine(strings.NewReader(content))
		for i, err := range []error{err1, err2, err3} {
			if err == nil || !strings.Contains(err.Error(), want) || i < 2 && !strings.Contains(err.Error(), file) {
				t.Errorf("%q, reader %d: got %v, want %q", content, i, err, want)
			}
		}
	}
	pem, _ := guessedEncodings["UTF-16LE without a mark"].NewEncoder().String("-----BEGIN CERTIFICATE-----\n")
	if _, err := ReadPEM(writeFile(t, pem)); err == nil || !strings.Contains(err.Error(), unmarked) {
		t.Errorf("PEM: got %v", err)
	}
}

func TestUndecodableBytesAreAllowedOnlyInComments(t *testing.T) {
	for text, wantError := range map[string]bool{
		"# B\xfcro, it's\na = 1 # \xfc":   false,
		"a = '\"'\nb = \"\\\\\" # \xfc\n": false,
		"# \xfc\na = \"K\xf6ln\"":         true,
		"\na = \"\\\" # \xfc\"":           true,
		"\na = '# \xfc'":                  true,
		"a = \"\"\"\n# \xfc\"\"\"":        true,
	} {
		got, err := Check("file", []byte(text), TOML)
		if wantError && (err == nil || !strings.Contains(err.Error(), "file, line 2")) || !wantError && (err != nil || !utf8.Valid(got)) {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

func TestSecretIsTheSameInAllEncodings(t *testing.T) {
	const text = "pässword €\nsecond\n"
	for _, all := range []map[string]encoding.Encoding{encodings, guessedEncodings} {
		for name, e := range all {
			for _, ending := range []string{"\n", "\r\n", "\r"} {
				saved, _ := e.NewEncoder().String(strings.ReplaceAll(text, "\n", ending))
				if got := DecodeSecret([]byte(saved)); got != text {
					t.Errorf("%s with %q: got %q", name, ending, got)
				}
			}
		}
	}
}
