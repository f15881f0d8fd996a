package drill

import (
	_ "embed" // the page's first part
	"fmt"
	"io"
	"slices"
	"strings"
)

// modesPage is how each mode is kept: the part of the page that nothing measures.
//
//go:embed modes.md
var modesPage string

const measuredHead = `
## Measured

The gap is the longest time without an acknowledgement, from the fault until a second after all nodes
and copies are healthy again, the node's return included: median and worst of the runs. After repair:
the part of it that began after the node was back. Noise: the longest in the second before each fault,
median. The goals are for medians, with clients that back off for at most 20 ms and time out after at
most 1 s, Kafka clients of the leader, AMQP and RocketMQ clients of a living node. SIGTERM's goal also
asks for no error from the clients' APIs. Client errors include what connections said while no node
was there to be asked. Measured at:

`

// Markdown writes a page: what each mode promises, and what was measured.
func Markdown(w io.Writer, rows []Row) error {
	var b strings.Builder
	b.WriteString(modesPage + "## What the drill holds them to\n\n" +
		"Written by `trine drill run --all --markdown` from internal/drill/modes.go, whose promises decide\n" +
		"the drill's exit code.\n\n" +
		"| mode | what it is | acknowledged messages may be lost under | twice | out of order |\n" +
		"|---|---|---|---|---|\n")
	yes := map[bool]string{false: "never", true: "by the client's own retry"}
	for _, m := range Modes {
		lose := strings.Join(m.MayLose, ", ")
		if lose == "" {
			lose = "nothing"
		}
		late := yes[m.MayReorder]
		if m.Dead && m.Queue {
			late = "what the broken node's consumers held (flagged), and what was never confirmed"
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s |\n", m.Name, m.Says, lose, yes[m.MayRepeat], late)
	}
	b.WriteString("\nNo mode may deliver a settled message again, or keep what it refused.\n\n## Faults\n\n" +
		"| fault | what happens |\n|---|---|\n")
	for _, f := range Faults {
		fmt.Fprintf(&b, "| %s | %s |\n", f.Name, f.Says)
	}
	b.WriteString(measuredHead)
	for _, l := range layouts(rows) {
		fmt.Fprintf(&b, "- %s\n", l)
	}
	measured(&b, rows, func(r *Row) bool { return r.Broker == "" })
	peers := map[string]bool{} // what was measured of others, and of Trine beside it
	for _, r := range rows {
		peers[r.Mode+r.Fault] = peers[r.Mode+r.Fault] || r.Broker != ""
	}
	if slices.ContainsFunc(rows, func(r Row) bool { return r.Broker != "" }) {
		b.WriteString(peersHead)
		measured(&b, rows, func(r *Row) bool { return peers[r.Mode+r.Fault] })
	}
	impactMarkdown(&b, rows)
	readers(&b, rows)
	_, err := io.WriteString(w, b.String())
	return err
}

const peersHead = `
## Other brokers, measured the same way

The same clients, load, faults and checker, and nodes that reach each other through the same proxies
(` + "`trine drill run --peer`" + `). Promises and goals are Trine's; the other's rows are held to the promises too.
`

// measured writes the table of the rows that are wanted.
func measured(b *strings.Builder, rows []Row, wanted func(*Row) bool) {
	b.WriteString("\n| mode | fault | runs | rate | acknowledged | lost | twice | out of order | returned after settled | " +
		"unknown | refused | gap p50 | gap worst | after repair | noise | client errors | promise | gap's goal | " +
		"told by client APIs |\n" + strings.Repeat("|---", 19) + "|\n")
	for _, r := range rows {
		if !wanted(&r) {
			continue
		}
		word := r.word()
		if len(r.Why) > 0 {
			word += ": " + r.Why[0]
		}
		fmt.Fprintf(b, "| %s | %s | %d | %d/s | %d | %d | %d | %d | %d | %d | %d | %s | %s | %s | %s | %d | %s | %s | %s |\n",
			r.name(), r.Fault, r.Runs, r.Rate, r.Acked, r.Lost, r.Duplicated, r.Reordered, r.Returned, r.Unknown,
			r.Refused, ms(r.Gap), ms(r.GapMax), ms(r.Back), ms(r.Noise), r.Failed, cell(word), r.Goal, cell(r.errors()))
	}
}

const readersHead = `
## RocketMQ's Java client

The client as it is: 3 s for a send, two more tries, routes every 30 s. Soft acknowledgements are FLUSH_DISK_TIMEOUT,
FLUSH_SLAVE_TIMEOUT and SLAVE_NOT_AVAILABLE: the master has the message, nothing is promised. The wait is the longest
that a message with SEND_OK was on its way to a consumer in a run, median and worst of the runs; the consumer "quick"
asks the NameServers for routes every second.

| mode | fault | runs | SEND_OK | of these lost | soft | of these lost | sends without an outcome | gap p50 | gap worst | consumers' wait |
|---|---|---|---|---|---|---|---|---|---|---|
`

// readers writes what consumers saw that read during the load.
func readers(b *strings.Builder, rows []Row) {
	head := readersHead
	for _, r := range rows {
		var waits []string
		for _, w := range r.Waited {
			waits = append(waits, fmt.Sprintf("%s: %s, worst %s", w.Reader, ms(w.Median), ms(w.Most)))
		}
		if len(waits) < len(javaReaders) {
			continue
		}
		b.WriteString(head)
		head = ""
		fmt.Fprintf(b, "| %s | %s | %d | %d | %d | %d | %d | %d | %s | %s | %s |\n", r.name(), r.Fault, r.Runs,
			r.Acked, r.Lost, r.Soft, r.SoftLost, r.Unknown, ms(r.Gap), ms(r.GapMax), strings.Join(waits, "; "))
	}
}

// cell keeps a text within its cell.
func cell(s string) string {
	return strings.NewReplacer("|", "/", "\n", " ").Replace(s)
}
