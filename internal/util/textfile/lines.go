package textfile

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
)

// NewLineScanner returns a scanner of the lines in NewReader(r), each of at most limit bytes. LF and CRLF end a line.
// The scanner drops a line that a read error cut short.
func NewLineScanner(r io.Reader, limit int) *bufio.Scanner {
	scanner := bufio.NewScanner(NewReader(r))
	scanner.Buffer(make([]byte, min(limit, 256<<10)), limit)
	var searched int
	scanner.Split(func(data []byte, atEOF bool) (advance int, line []byte, err error) {
		if bytes.IndexByte(data[searched:], '\n') < 0 && (!atEOF || scanner.Err() != nil) {
			searched = len(data) // ScanLines would search a long line again after each read
			return 0, nil, nil
		}
		searched = 0
		return bufio.ScanLines(data, atEOF)
	})
	return scanner
}

// FirstLine returns the first line of r, which must pass Check. It does not wait for the end of the input, and returns
// io.EOF if the input is empty.
func FirstLine(r io.Reader) (string, error) {
	scanner := NewLineScanner(r, SmallMax)
	if !scanner.Scan() {
		if errors.Is(scanner.Err(), bufio.ErrTooLong) {
			return "", fmt.Errorf("the first line is longer than the limit of %d MiB", SmallMax>>20)
		}
		return "", cmp.Or(scanner.Err(), io.EOF)
	}
	line := bytes.TrimLeft(scanner.Bytes(), byteOrderMark)
	if bytes.IndexByte(line, 0) >= 0 {
		return "", errors.New("the input is not text, or is UTF-16 without a byte order mark; use UTF-8")
	}
	// U+FFFD stands for invalid UTF-16.
	line, err := Check("input", bytes.ReplaceAll(line, []byte("\ufffd"), []byte("\xff")), nil)
	return string(line), err
}
