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

// output prints messages, and determines when they may be acknowledged: after a file has been flushed, or after the
// reader of a pipe has read them.
type output struct {
	formatFlags
	partitioned bool // JSON lines have a partition
	confirming  bool // the messages will be acknowledged or committed

	file   *os.File
	writer io.Writer
	mode   os.FileMode
	buffer []byte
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

// feedsProgram reports whether another program reads the output. Some shells and runtimes connect programs with
// sockets instead of pipes.
func (o *output) feedsProgram() bool { return o.mode&(os.ModeNamedPipe|os.ModeSocket) != 0 }

// write prints messages. If it succeeds, they may be acknowledged.
func (o *output) write(ctx context.Context, messages []bulk.Message) error {
	if len(messages) == 0 {
		return o.checkOpen()
	}
	b := o.buffer[:0]
	for i := range messages {
		if o.format == formatJSON {
			b = messages[i].AppendJSON(b, o.partitioned)
		} else {
			b = o.appendRaw(b, &messages[i])
		}
	}
	o.buffer = b
	return o.writeBytes(ctx, b)
}

// writeBytes is write for messages that are already formatted.
func (o *output) writeBytes(ctx context.Context, b []byte) error {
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
		closed := pipeClosed(o.file) // checked first, because the reader may read the rest and exit at any time
		if pipeDrained(o.file) {
			break
		}
		if closed {
			return errOutputClosed
		}
		if ctxtime.Sleep(ctx, delay) != nil {
			return ctx.Err()
		}
	}
	return nil
}

// checkOpen detects a closed pipe when there is nothing to print.
func (o *output) checkOpen() error {
	if o.isPipe() && pipeClosed(o.file) {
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
