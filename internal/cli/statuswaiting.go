package cli

import (
	"cmp"
	"fmt"
	"io"

	"trine/internal/cli/term"
	"trine/internal/util/english"
)

const logsNotReported = "the running replicas have not all reported their logs yet"

// waiting prints the commands that end the wait for nodes that are down. Each line can be pasted into a shell.
func (s *clusterStatus) waiting(w io.Writer) {
	if len(s.Waiting) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s waiting for replicas that may have acknowledged messages.\n"+
		"If their nodes cannot be restarted, continue without those messages:\n",
		english.Count(s.WaitingCount, "queue or partition is", "queues and partitions are"))
	for _, one := range s.Waiting {
		command := cmp.Or(one.Command, fmt.Sprintf("# use trine stream elect with --node %d for %q", one.Node, one.Stream))
		if one.Node == 0 {
			command = fmt.Sprintf("# %q: %s", one.Stream, logsNotReported)
		}
		fmt.Fprintf(w, "  %s  # waiting for %s\n", term.Text(command), english.Nodes(one.WaitsFor))
	}
	if more := s.WaitingCount - len(s.Waiting); more > 0 {
		fmt.Fprintf(w, "  # and %d more (see trine status --at-risk)\n", more)
	}
	if s.WaitingCount > 1 {
		fmt.Fprintln(w, "To do that for all of them, run trine stream elect --waiting.")
	}
}
