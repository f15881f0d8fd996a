package term

import (
	"fmt"
	"io"
	"os"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// Stdout and Stderr are the process's outputs with terminal control characters escaped. All commands and the log write
// to them, because clients choose much of what is printed: names, client IDs, consumer tags, and errors that quote them.
//
// They leave line breaks and tabs alone, so pass a value through Text if it must stay within one line or column.
var (
	Stdout io.Writer = escaper{os.Stdout}
	Stderr io.Writer = escaper{os.Stderr}
)

// Prompt is the output for questions. It is Stderr, unless that is redirected while the user types in a terminal.
var Prompt io.Writer = escaper{promptWriter{}}

type promptWriter struct{}

func (promptWriter) Write(p []byte) (int, error) {
	if Asked() && !ShowsProgress() {
		if n, err := os.Stdin.Write(p); err == nil { // a terminal is usually open for writing too
			return n, nil
		}
	}
	return os.Stderr.Write(p)
}

// Printf is fmt.Printf for Stdout.
func Printf(format string, args ...any) { fmt.Fprintf(Stdout, format, args...) }

// Println is fmt.Println for Stdout.
func Println(args ...any) { fmt.Fprintln(Stdout, args...) }

// Warn prints a warning to Stderr.
func Warn(format string, args ...any) { fmt.Fprintf(Stderr, "trine: warning: "+format+"\n", args...) }

// Binary returns the standard output for data that must not be changed, and reports whether it is redirected to
// a file or a pipe. Do not write to it otherwise.
func Binary() (out *os.File, redirected bool) {
	return os.Stdout, !term.IsTerminal(int(os.Stdout.Fd()))
}

// ClearScreen erases the terminal and moves the cursor to its top.
func ClearScreen() { fmt.Fprint(os.Stdout, "\033[H\033[2J") }

// ShowsProgress reports whether the standard error is a terminal, where Progress may be used.
func ShowsProgress() bool { return term.IsTerminal(int(os.Stderr.Fd())) }

// Progress replaces the current line of the standard error with text. An empty text erases the line.
func Progress(text string) { fmt.Fprint(os.Stderr, "\r\033[K"+Text(text)) }

// escaper writes control characters as \uXXXX, which keeps the meaning of JSON, and invalid UTF-8 as \xXX.
type escaper struct{ w io.Writer }

func (e escaper) Write(p []byte) (int, error) {
	out := make([]byte, 0, len(p))
	for rest := p; len(rest) > 0; {
		r, size := utf8.DecodeRune(rest)
		switch {
		case r == utf8.RuneError && size == 1:
			out = fmt.Appendf(out, `\x%02x`, rest[0])
		case (r < ' ' || r > '~') && r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control):
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			out = append(out, rest[:size]...)
		}
		rest = rest[size:]
	}
	if _, err := e.w.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}
