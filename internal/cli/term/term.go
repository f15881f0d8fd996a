package term

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"text/tabwriter"
	"time"
	"unicode"

	"golang.org/x/term"

	"trine/internal/core"
	"trine/internal/util/english"
	"trine/internal/util/textfile"
)

// JSON prints a value as people and programs read it.
func JSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// Line prints a value as JSON on a line of its own.
func Line(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// Text returns users' text for a terminal: what moves the cursor or breaks a line stands escaped.
func Text(s string) string {
	plain := func(r rune) bool { return r == ' ' || unicode.IsPrint(r) && r != unicode.ReplacementChar }
	if strings.IndexFunc(s, func(r rune) bool { return !plain(r) }) < 0 {
		return s
	}
	return strconv.QuoteToGraphic(s)
}

// List joins values with commas, each as Text returns it.
func List(values []string) string {
	quoted := make([]string, len(values))
	for i, v := range values {
		quoted[i] = Text(v)
	}
	return strings.Join(quoted, ", ")
}

// NodeIDs joins node IDs with commas.
func NodeIDs(ids []core.NodeID) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", ")
}

// Value returns a value of JSON on one line, text as it is.
func Value(v any) string {
	if s, ok := v.(string); ok {
		return Text(s)
	}
	b, err := json.Marshal(v)
	if err != nil {
		return Text(fmt.Sprint(v))
	}
	return Text(string(b))
}

// Pairs returns settings as NAME=VALUE, sorted by name.
func Pairs(settings map[string]any) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		pairs = append(pairs, name+"="+Value(settings[name]))
	}
	return strings.Join(pairs, " ")
}

// Table prints rows under their headings.
type Table struct {
	w    *tabwriter.Writer
	head string
	rows int
}

// Columns returns a writer that aligns tab-separated cells like a Table, for output that has other lines between its
// rows or formats its own cells. The caller must flush it.
func Columns(to io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(to, 0, 4, 2, ' ', 0) }

// NewTable begins a table. The headings are printed with the first row.
func NewTable(to io.Writer, headings ...string) *Table {
	return &Table{w: Columns(to), head: strings.Join(headings, "\t")}
}

// Row adds a line. An empty text and an unknown number, nil, are shown as -.
func (t *Table) Row(cells ...any) {
	if t.rows++; t.rows == 1 && t.head != "" {
		fmt.Fprintln(t.w, t.head)
	}
	for i, c := range cells {
		if i > 0 {
			fmt.Fprint(t.w, "\t")
		}
		text := "-"
		if c != nil {
			if s := fmt.Sprint(c); s != "" {
				text = Text(s)
			}
		}
		fmt.Fprint(t.w, text)
	}
	fmt.Fprintln(t.w)
}

// End prints the table, or what is said where it has no row.
func (t *Table) End(none string) error {
	if t.rows == 0 && none != "" {
		fmt.Fprintln(t.w, none)
	}
	return t.w.Flush()
}

// Count is like [english.Count], but with thousands separators: "1 message", "3,118 messages".
func Count[N int | int64](n N, noun string, plural ...string) string {
	return english.Number(int64(n)) + " " + english.Plural(n, noun, append(plural, noun+"s")[0])
}

// Asked reports whether the standard input is a terminal, so that a user can answer a prompt.
func Asked() bool { return term.IsTerminal(int(os.Stdin.Fd())) }

// ErrNo is the answer of who does not want what was asked about.
var ErrNo = errors.New("canceled; no changes were made")

// Confirm says what will go and asks whether that is wanted. Scripts are not asked, nor who said yes before.
func Confirm(yes bool, what string) error {
	if yes || !Asked() {
		return nil
	}
	if !strings.HasSuffix(what, "\n") {
		what += " "
	}
	fmt.Fprintf(Prompt, "%sContinue? [y/N] ", what)
	answer, err := textfile.FirstLine(os.Stdin)
	if err != nil {
		fmt.Fprintln(Prompt)
		return ErrNo
	}
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case "y", "yes":
		return nil
	}
	return ErrNo
}

// Password reads a password from a terminal without showing it, or the first line of what is piped in.
func Password(prompt string) (string, error) {
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		line, err := textfile.FirstLine(os.Stdin)
		if err == io.EOF {
			return "", errors.New("no password on standard input")
		} else if err != nil {
			return "", fmt.Errorf("read the password from standard input: %w", err)
		}
		warnAboutSpaces(line, "standard input")
		return line, nil
	}
	fmt.Fprint(Prompt, prompt)
	b, err := term.ReadPassword(int(os.Stdin.Fd()))
	fmt.Fprintln(Prompt)
	return string(b), err
}

// PasswordFile returns the first line of a file.
func PasswordFile(name string) (string, error) {
	password, err := textfile.ReadPassword(name)
	warnAboutSpaces(password, name)
	return password, err
}

// warnAboutSpaces warns about spaces that an editor does not show. On Windows, "echo word > file" writes one.
func warnAboutSpaces(password, source string) {
	if password != strings.TrimSpace(password) {
		Warn("the password from %s starts or ends with a space, which is part of the password", source)
	}
}

// Waiting shows on a terminal what lasts, and for how long, once that is a second. The caller ends it.
func Waiting(what string) (end func()) {
	if !ShowsProgress() || !waiting.CompareAndSwap(false, true) {
		return func() {}
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() { // ends with end
		defer close(stopped)
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for n := 0; ; {
			select {
			case <-stop:
				if n > 0 {
					Progress("")
				}
				return
			case <-tick.C:
				n++
				Progress(fmt.Sprintf("%s, %d s", what, n))
			}
		}
	}()
	return func() {
		close(stop)
		<-stopped
		waiting.Store(false)
	}
}

// waiting is set while something is shown: what is waited for within it is a part of that.
var waiting atomic.Bool

// Known gives a number for a Table, which may be unknown.
func Known[T int | int64 | float64](n *T) any {
	if n == nil {
		return nil
	}
	if f, ok := any(*n).(float64); ok {
		return strconv.FormatFloat(math.Round(f*10)/10, 'f', -1, 64)
	}
	return english.Number(int64(*n))
}

// Size writes a number of bytes in a unit that people read.
func Size(n *int64) any {
	if n == nil {
		return nil
	}
	return english.Bytes(*n)
}

// Age writes a time that may be unknown, given in milliseconds.
func Age(ms *int64) any {
	if ms == nil {
		return nil
	}
	return (time.Duration(*ms) * time.Millisecond).Round(time.Second).String()
}

// Offset gives an offset for a Table, which may be unknown: without commas, since it is typed again.
func Offset[T ~int64](at *T) any {
	if at == nil {
		return nil
	}
	return int64(*at)
}

// Rate writes bytes a second, which may be unknown.
func Rate(n *float64) any {
	if n == nil {
		return nil
	}
	whole := int64(math.Round(*n))
	return Size(&whole)
}
