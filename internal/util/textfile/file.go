package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

// Size limits for the files that flags and settings name. They turn a wrong name, such as that of a backup or a
// device, into an error instead of exhausting the memory.
const (
	SmallMax = 4 << 20   // configuration, certificates, keys and passwords
	LargeMax = 128 << 20 // definitions and reports
)

// Read returns the content of a text file of at most limit bytes, converted by Decode.
func Read(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(f, name, limit)
}

// ReadAll is like Read for an open file or standard input. Errors refer to it by name.
func ReadAll(r io.Reader, name string, limit int64) ([]byte, error) {
	b, err := readLimited(r, name, limit)
	if err != nil {
		return nil, err
	}
	if b = Decode(b); isBinary(b) {
		return nil, fmt.Errorf("%s is not a text file; check the file name", name)
	}
	return b, nil
}

// ReadPassword returns the first line of a text file. It returns an error if that line is empty.
func ReadPassword(name string) (string, error) {
	text, err := Read(name, SmallMax)
	line, _, _ := bytes.Cut(text, []byte("\n"))
	if err == nil && len(line) == 0 {
		err = fmt.Errorf("the first line of password file %s is empty", name)
	}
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

func isBinary(decoded []byte) bool { return bytes.IndexByte(decoded, 0) >= 0 }
