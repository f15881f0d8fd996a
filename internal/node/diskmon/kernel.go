package diskmon

import (
	"bytes"
	"io"
	"os"
	"strconv"
)

// kernelCounter is a number in a file of /proc or /sys. Reading it never waits for the disk.
type kernelCounter struct {
	file  *os.File // nil if the counter is unavailable
	field int      // its position among the file's words
	unit  int64    // in bytes
	buf   [512]byte
}

// deviceWrites returns the counter of completed writes in a block device's file "stat".
func deviceWrites(name string) *kernelCounter { return openCounter(name, 6, 512) }

// processReads returns the counter "read_bytes" in a process's file "io".
func processReads(name string) *kernelCounter { return openCounter(name, 9, 1) }

func openCounter(name string, field int, unit int64) *kernelCounter {
	file, err := os.Open(name)
	if err != nil {
		return &kernelCounter{}
	}
	return &kernelCounter{file: file, field: field, unit: unit}
}

// read returns the counter's value in bytes, and whether it is available.
func (c *kernelCounter) read() (int64, bool) {
	if c.file == nil {
		return 0, false
	}
	n, err := c.file.ReadAt(c.buf[:], 0)
	words := bytes.Fields(c.buf[:n])
	if err != nil && err != io.EOF || len(words) <= c.field {
		return 0, false
	}
	value, err := strconv.ParseInt(string(words[c.field]), 10, 64)
	return value * c.unit, err == nil
}

func (c *kernelCounter) close() {
	if c.file != nil {
		_ = c.file.Close() // it was only read
	}
}
