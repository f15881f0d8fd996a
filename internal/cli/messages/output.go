package messages

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"syscall"
	"time"
	"unicode/utf8"

	"trine/internal/cli/term"
	"trine/internal/front/bulk"
)

// errOutputClosed reports that the program that read standard output has exited.
var errOutputClosed = errors.New("standard output was closed")

// errProducerPipe reports that trine produce reads standard output. It reads far ahead of what it has stored, so
// acknowledging what it has read would lose messages if it failed.
var errProducerPipe = errors.New("standard output is a pipe to trine produce")

// readerGrace is how long the reader of a pipe must keep running after its last read for that data to count as written.
const readerGrace = 300 * time.Millisecond

// output prints messages, and determines when they may be acknowledged.
//
// A successful write to a pipe proves little: head, for example, reads a block, prints a part of it and exits.
// A batch therefore counts as written only when the reader has returned for the next one, or has outlived readerGrace.
type output struct {
	formatFlags
	partitioned bool // JSON lines have a partition
	confirming  bool // the messages will be acknowledged or committed

	file      *os.File
	writer    io.Writer
	mode      os.FileMode
	buffer    []byte
	drainedAt time.Time
}

func (o *output) open() error {
	file, redirected := term.Binary()
	if o.file, o.writer = file, file; !redirected {
		o.writer = term.Stdout
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	o.mode = info.Mode()
	return nil
}

func (o *output) isPipe() bool { return o.mode&os.ModeNamedPipe != 0 }

// checkReader waits briefly for the reader of a pipe to start, and returns errProducerPipe if it is trine produce.
// One that starts later is detected by write.
func (o *output) checkReader() error {
	for end := time.Now().Add(producerWait); o.confirming && o.isPipe(); time.Sleep(10 * time.Millisecond) {
		if isProducerPipe(o.file) {
			return errProducerPipe
		}
		if !time.Now().Before(end) {
			break
		}
	}
	return nil
}

// write prints messages. If it succeeds, the messages of all earlier calls count as written.
func (o *output) write(ctx context.Context, messages []bulk.Message) error {
	b := o.buffer[:0]
	for i := range messages {
		if o.format == formatJSON {
			b = o.appendJSON(b, &messages[i])
		} else {
			b = o.appendRaw(b, &messages[i])
		}
	}
	o.buffer = b
	result := make(chan error, 1)
	go func() { // ends with the write or the process
		_, err := o.writer.Write(b)
		if err == nil && o.confirming && o.mode.IsRegular() {
			err = o.file.Sync()
		}
		result <- err
	}()
	select {
	case err := <-result:
		if errors.Is(err, syscall.EPIPE) {
			return errOutputClosed
		} else if err != nil {
			return fmt.Errorf("failed to write the output: %w", err)
		}
		return o.awaitDrained(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// awaitDrained waits until the reader of a pipe has read everything.
func (o *output) awaitDrained(ctx context.Context) error {
	for delay := 100 * time.Microsecond; o.confirming && o.isPipe(); delay = min(2*delay, 20*time.Millisecond) {
		unread := pipeUnread(o.file)
		if isProducerPipe(o.file) { // checked after unread, because trine produce locks the pipe before it reads
			return errProducerPipe
		}
		if pipeClosed(o.file) { // checked after the lock, which is released when the pipe is closed
			return errOutputClosed
		}
		if unread == 0 {
			break
		}
		if !sleep(ctx, delay) {
			return ctx.Err()
		}
	}
	o.drainedAt = time.Now()
	return nil
}

// settle waits until all printed messages count as written. It also detects a closed pipe when there is nothing to print.
func (o *output) settle() error {
	if !o.isPipe() {
		return nil
	}
	if o.confirming {
		time.Sleep(time.Until(o.drainedAt.Add(readerGrace)))
	}
	if pipeClosed(o.file) {
		return errOutputClosed
	}
	return nil
}

func (o *output) appendRaw(b []byte, m *bulk.Message) []byte {
	if len(o.keyDelimiter) > 0 {
		b = append(append(b, m.Key...), o.keyDelimiter...)
	}
	return append(append(b, m.Body...), o.delimiter...)
}

// appendJSON appends a jsonMessage. It avoids encoding/json, which would take most of the command's time.
func (o *output) appendJSON(b []byte, m *bulk.Message) []byte {
	b = append(b, '{')
	number := func(name string, n int64) {
		if n >= 0 {
			b = append(strconv.AppendInt(append(b, name...), n, 10), ',')
		}
	}
	if o.partitioned {
		number(`"partition":`, int64(m.Partition))
	}
	number(`"offset":`, int64(m.Offset))
	number(`"at":`, int64(m.Time))
	if m.Key != nil {
		b = append(appendBytesField(b, "key", m.Key), ',')
	}
	if len(m.Attributes) > len("{}") {
		b = append(append(b, m.Attributes[1:len(m.Attributes)-1]...), ',')
	}
	if m.Body == nil {
		return append(b, "\"body\":null}\n"...)
	}
	return append(appendBytesField(b, "body", m.Body), "}\n"...)
}

// appendBytesField appends the JSON field name if value is text, and otherwise the field name_base64.
func appendBytesField(b []byte, name string, value []byte) []byte {
	b = append(append(b, '"'), name...)
	if !utf8.Valid(value) {
		return append(base64.StdEncoding.AppendEncode(append(b, `_base64":"`...), value), '"')
	}
	b = append(b, `":"`...)
	start := 0
	for i, c := range value {
		if c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		b, start = append(b, value[start:i]...), i+1
		switch c {
		case '"', '\\':
			b = append(b, '\\', c)
		case '\n':
			b = append(b, `\n`...)
		default:
			b = fmt.Appendf(b, `\u%04x`, c)
		}
	}
	return append(append(b, value[start:]...), '"')
}
