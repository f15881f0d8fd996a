package term

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"trine/internal/service/operation"
)

// PrintPlan lists the changes of a plan with their consequences. It omits the warnings. If limit is not 0, it lists only
// that many of the changes that neither destroy something nor widen access.
func PrintPlan(w io.Writer, p *operation.Plan, limit int) {
	harmless := 0
	for i := range p.Changes {
		c := &p.Changes[i]
		if limit > 0 && !c.Destroys() && len(c.Widens) == 0 {
			if harmless++; harmless > limit {
				continue
			}
		}
		fmt.Fprintln(w, Text(c.Text))
		for _, f := range c.Fields {
			value := Text(cmp.Or(f.To, "(not set)"))
			if c.Action != operation.Create {
				value = Text(cmp.Or(f.From, "(not set)")) + " -> " + value
			}
			fmt.Fprintf(w, "  %s: %s\n", Text(f.Name), value)
		}
		if losses := Losses(c); losses != "" {
			fmt.Fprintln(w, " ", losses)
		}
		for _, access := range c.Widens {
			fmt.Fprintln(w, "  widens access:", Text(access))
		}
		if c.Survives != nil {
			fmt.Fprintln(w, "  will tolerate", Count(*c.Survives, "node failure"))
		}
	}
	if limit > 0 && harmless > limit {
		fmt.Fprintf(w, "... and %s; to list all, use --dry-run\n", Count(harmless-limit, "more change"))
	}
}

// Losses describes the messages and replicas that a change costs, as in "deletes 3 messages", or returns "".
func Losses(c *operation.Change) string {
	var parts []string
	switch {
	case c.Uncounted && c.Messages > 0:
		parts = append(parts, "deletes at least "+Count(c.Messages, "message"))
	case c.Uncounted:
		parts = append(parts, "may delete messages")
	case c.Messages > 0:
		parts = append(parts, "deletes "+Count(c.Messages, "message"))
	}
	if c.Skipped > 0 {
		parts = append(parts, "skips "+Count(c.Skipped, "message"))
	}
	if c.Replicas > 0 {
		parts = append(parts, "deletes "+Count(c.Replicas, "replica"))
	}
	return strings.Join(parts, " and ")
}
