package messages

import (
	"context"
	"io"
	"os"
	"time"

	"trine/internal/util/ctxtime"
)

// interruptGrace is how long a signal may take to arrive after the end of the input.
const interruptGrace = 250 * time.Millisecond

// eofGuard turns the end of a pipe into an error if an interrupt caused it. Ctrl-C ends all programs of a pipeline, so
// the writer can stop in the middle of a message, and the end of the input can arrive before the signal.
type eofGuard struct {
	pipe        io.Reader
	interrupted context.Context
	delimiter   string // empty if the whole input is one message
	tail        string // the last bytes of the input, at most as many as the delimiter has
}

// guardEOF returns a reader of f that reports the end of an unterminated message only if no interrupt follows.
func guardEOF(interrupted context.Context, f *os.File, delimiter string) io.Reader {
	if info, err := f.Stat(); err != nil || info.Mode()&(os.ModeNamedPipe|os.ModeSocket) == 0 {
		return f
	}
	return &eofGuard{pipe: f, interrupted: interrupted, delimiter: delimiter, tail: delimiter}
}

func (g *eofGuard) Read(p []byte) (int, error) {
	n, err := g.pipe.Read(p)
	g.tail += string(p[max(0, n-len(g.delimiter)):n])
	g.tail = g.tail[len(g.tail)-len(g.delimiter):]
	if err != io.EOF || g.delimiter != "" && g.tail == g.delimiter {
		return n, err
	}
	if ctxtime.Sleep(g.interrupted, interruptGrace) != nil {
		return n, g.interrupted.Err()
	}
	return n, io.EOF
}
