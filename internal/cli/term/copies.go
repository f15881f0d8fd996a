package term

import (
	"fmt"
	"strings"

	"trine/internal/service/monitor"
)

// Copies says of each copy where it is, and what it lacks.
func Copies(all []monitor.Copy) string {
	out := make([]string, len(all))
	for i, c := range all {
		out[i] = fmt.Sprintf("node %d", c.Node)
		switch {
		case c.Damage != "":
			out[i] += " (corrupt)"
		case c.State == "dead":
			out[i] += " (down)"
		case c.Leads:
			out[i] += " (leader)"
		case c.Partial:
			out[i] += " (partial)"
		case c.State == "behind":
			out[i] += " (lagging"
			if c.Behind != nil && *c.Behind > 0 {
				out[i] += " by " + Count(int64(*c.Behind), "message", "messages")
			}
			if c.BehindMs != nil && *c.BehindMs >= 1000 {
				out[i] += fmt.Sprintf(" for %v", Age(c.BehindMs))
			}
			out[i] += ")"
		}
	}
	return strings.Join(out, ", ")
}
