package cli

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/backup"
	"trine/internal/cli/term"
	"trine/internal/util/ctxtime"
)

// transferRate is the value of --rate, in bytes per second.
type transferRate int64

func (r *transferRate) flag(cmd *cobra.Command) {
	*r = backup.DefaultRate * 1e6
	cmd.Flags().Var(r, "rate", "maximum bytes per second, to limit the impact on clients; a number without a unit is in MB (0: unlimited)")
}

func (r *transferRate) Set(text string) error {
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "MB"
	}
	size, err := term.ParseSize(text)
	*r = transferRate(size)
	return err
}

func (r *transferRate) String() string { return fmt.Sprint(float64(*r)/1e6, "MB") }

func (*transferRate) Type() string { return "size" }

// progress says on a terminal how far a transfer is, and keeps it below a rate.
type progress struct {
	did   string
	rate  int64 // bytes a second; 0: without limit
	began time.Time
	shown time.Time // zero: nobody looks
	bytes int64
	all   int64 // 0: nobody knows
}

// of tells how much there is of what a file has; nothing of a pipe.
func (p *progress) of(f *os.File) *progress {
	if i, err := f.Stat(); err == nil && i.Mode().IsRegular() {
		p.all = i.Size()
	}
	return p
}

func newProgress(did string, rate transferRate) *progress {
	p := &progress{did: did, rate: int64(rate), began: time.Now()}
	if term.ShowsProgress() {
		p.shown = p.began
	}
	return p
}

// at takes that so many bytes were transferred by now.
func (p *progress) at(ctx context.Context, bytes int64) {
	p.bytes = bytes
	if now := time.Now(); !p.shown.IsZero() && now.Sub(p.shown) > 200*time.Millisecond {
		p.shown = now
		text := fmt.Sprintf("%s %s ", sized(bytes), p.did)
		if p.all > 0 {
			text += fmt.Sprintf("of %s (%d %%) ", sized(p.all), 100*bytes/p.all)
		}
		term.Progress(text)
	}
	if p.rate <= 0 {
		return
	}
	due := time.Duration(float64(bytes) / float64(p.rate) * float64(time.Second))
	if early := due - time.Since(p.began); early > 5*time.Millisecond {
		_ = ctxtime.Sleep(ctx, early)
	}
}

// end leaves the line to others.
func (p *progress) end() {
	if !p.shown.IsZero() {
		term.Progress("")
	}
}

// print shows what a backup has, one topic or queue a line.
func (w *wrote) print() {
	term.Printf("%s: %s, %s\nCreated between %s and %s by release %s.\n", w.File, w.line(), sized(w.Bytes),
		w.Begun.Format(time.RFC3339), w.Ended.Format(time.RFC3339), w.Release)
	if len(w.Contents) == 0 {
		return
	}
	t := term.Columns(term.Stdout)
	fmt.Fprintln(t, "\nKIND\tVHOST\tNAME\tPARTITIONS\tMESSAGES\tSIZE")
	for _, s := range w.Contents {
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%d\t%s\n", s.Kind, term.Text(s.Host), term.Text(s.Name), s.Parts, s.Messages,
			sized(s.Bytes))
	}
	t.Flush()
}
