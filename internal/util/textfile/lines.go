package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

// NewLineScanner returns a scanner of the lines in NewReader(r), each of at most limit bytes. LF and CRLF end a line.
// CR alone is part of a line, unless the input has no LF within the limit. The scanner drops a line that a read error
// cut short.
func NewLineScanner(r io.Reader, limit int) *bufio.Scanner {
	scanner := bufio.NewScanner(NewReader(r))
	scanner.Buffer(make([]byte, min(limit, 256<<10)), limit)
	var searched int
	var sawLF, splitAtCR bool
	scanner.Split(func(data []byte, atEOF bool) (advance int, line []byte, err error) {
		i := -1
		if !splitAtCR {
			if i = bytes.IndexByte(data[searched:], '\n'); i >= 0 {
				i, sawLF = i+searched, true
			}
			splitAtCR = !sawLF && (atEOF && scanner.Err() == nil || len(data) >= limit)
		}
		if splitAtCR {
			if i = bytes.IndexAny(data, "\r\n"); i >= 0 && bytes.HasPrefix(data[i:], []byte("\r\n")) {
				i++
			} else if i >= 0 && i == len(data)-1 && !atEOF && data[i] == '\r' {
				i = -1 // an LF may follow
			}
		}
		switch searched = 0; {
		case i >= 0:
			advance, line = i+1, data[:i]
		case atEOF && len(data) > 0 && scanner.Err() == nil:
			advance, line = len(data), data
		default:
			searched = len(data)
			return 0, nil, nil
		}
		return advance, bytes.TrimSuffix(line, []byte("\r")), nil
	})
	return scanner
}

// FirstLine returns the first line of r, decoded as by Decode. It does not wait for the end of the input, and returns
// io.EOF if the input is empty.
func FirstLine(r io.Reader) (string, error) {
	decoded, identified := toUTF8(io.LimitReader(r, SmallMax+1), true)
	b, err := bufio.NewReader(decoded).ReadBytes('\n')
	if err != nil && (err != io.EOF || len(b) == 0) {
		return "", err
	}
	line, _, _ := bytes.Cut(normalize(b, identified), []byte("\n"))
	switch {
	case len(line) > SmallMax:
		return "", fmt.Errorf("the first line is longer than the limit of %d MiB", SmallMax>>20)
	case isBinary(line):
		return "", errors.New("the input is not text")
	}
	return string(line), nil
}
