package messages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"trine/internal/cli/term"
	"trine/internal/service/bulk"
	"trine/internal/util/ctxtime"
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
			b = messages[i].AppendJSON(b, o.partitioned)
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
		if ctxtime.Sleep(ctx, delay) != nil {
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
