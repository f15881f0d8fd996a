package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"regexp"
)

// Size limits for the files that flags and settings name. They turn a wrong name, such as that of a backup or a
// device, into an error instead of exhausting the memory.
const (
	SmallMax = 4 << 20   // configuration, certificates, keys and passwords
	LargeMax = 128 << 20 // definitions and reports
)

// Read returns the content of a text file of at most limit bytes, converted by Decode. All of it must pass Check.
func Read(name string, limit int64) ([]byte, error) { return ReadSyntax(name, limit, nil) }

// ReadSyntax is like Read for a format with comments. See Check for syntax.
func ReadSyntax(name string, limit int64, syntax *regexp.Regexp) ([]byte, error) {
	text, err := ReadUnchecked(name, limit)
	if err != nil {
		return nil, err
	}
	return Check(name, text, syntax)
}

// ReadUnchecked is like Read without Check. It is for callers that take no values from the text, or that check it later.
func ReadUnchecked(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readText(f, name, limit)
}

// ReadAll is like Read for an open file or standard input. Errors refer to it by name.
func ReadAll(r io.Reader, name string, limit int64) ([]byte, error) {
	text, err := readText(r, name, limit)
	if err != nil {
		return nil, err
	}
	return Check(name, text, nil)
}

func readText(r io.Reader, name string, limit int64) ([]byte, error) {
	b, err := readLimited(r, name, limit)
	if err != nil {
		return nil, err
	}
	if b = Decode(b); bytes.IndexByte(b, 0) >= 0 {
		return nil, fmt.Errorf("%s is not a text file, or is UTF-16 without a byte order mark; check the file name, or save it as UTF-8", name)
	}
	return b, nil
}

// ReadPassword returns the first line of a text file. It returns an error if that line is empty.
func ReadPassword(name string) (string, error) {
	text, err := ReadUnchecked(name, SmallMax)
	if err != nil {
		return "", err
	}
	line, _, _ := bytes.Cut(text, []byte("\n"))
	if len(line) == 0 {
		return "", fmt.Errorf("the first line of password file %s is empty", name)
	}
	line, err = Check(name, line, nil)
	return string(line), err
}

// ReadRaw returns the exact bytes of a file of at most SmallMax bytes. It is for files that may also be binary.
func ReadRaw(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readLimited(f, name, SmallMax)
}

func readLimited(r io.Reader, name string, limit int64) ([]byte, error) {
	var size int64 // pipes and devices have none
	if f, ok := r.(*os.File); ok {
		if info, err := f.Stat(); err == nil {
			size = info.Size()
		}
	}
	if size <= limit {
		b, err := io.ReadAll(io.LimitReader(r, limit+1))
		if err != nil || int64(len(b)) <= limit {
			return b, err
		}
	}
	if limit < 1<<20 {
		return nil, fmt.Errorf("%s is larger than the limit of %d KiB; check the file name", name, limit>>10)
	}
	return nil, fmt.Errorf("%s is larger than the limit of %d MiB; check the file name", name, limit>>20)
}
