package drill

import (
	_ "embed" // for modesPage
	"fmt"
	"io"
	"slices"
	"strings"
)

// modesPage is how each mode is kept: the part of the page that nothing measures.
//
//go:embed modes.md
var modesPage string

const measuredNotes = `
The interruption is the longest time without an acknowledgment. It is measured from the fault until one second
after all nodes and replicas are healthy again, so it includes the time when the node rejoins. The table shows
the median and the worst run. "After repair" is the longest interruption that began after the node was restored.
"Baseline" is the longest interruption in the second before the fault (median of all runs).
"Unknown" counts messages that were neither acknowledged nor rejected, so the broker may have stored them.

The failover time targets apply to the median interruption. They assume that clients back off for at most 20 ms
and time out after at most 1 s. Kafka clients connect to the leader; AMQP and RocketMQ clients connect to a
healthy node. The target for
SIGTERM also requires that the client libraries return no errors. Client errors include connection errors
that occurred while no node was reachable.

Test conditions:

`

// Markdown writes a page: what was measured, and then what each mode promises.
func Markdown(w io.Writer, rows []Row) error {
	var b strings.Builder
	b.WriteString("# Drill results\n")
	measured(&b, rows, func(r *Row) bool { return r.Broker == "" })
	b.WriteString(measuredNotes)
	for _, l := range layouts(rows) {
		fmt.Fprintf(&b, "- %s\n", l)
	}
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
	writeDefinitions(&b)
	_, err := io.WriteString(w, b.String())
	return err
}

// writeDefinitions writes the tables of modes, guarantees and faults.
func writeDefinitions(b *strings.Builder) {
	b.WriteString("\n" + modesPage + "## Guarantees that the drill checks\n\n" +
		"`trine drill run --all --markdown` generates this page from internal/drill/modes.go. The drill fails\n" +
		"if a mode violates its guarantee.\n\n" +
		"| mode | description | faults that may lose acknowledged messages | duplicates | reordering |\n" +
		"|---|---|---|---|---|\n")
	yes := map[bool]string{false: "never", true: "only from client retries"}
	for _, m := range Modes {
		lose := strings.Join(m.MayLose, ", ")
		if lose == "" {
			lose = "none"
		}
		late := yes[m.MayReorder]
		if m.Dead && m.Queue {
			late = "unconfirmed messages, and messages that are redelivered because their consumer's node failed"
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s | %s |\n", m.Name, m.Says, lose, yes[m.MayRepeat], late)
	}
	b.WriteString("\nNo mode may redeliver a message after a consumer has acknowledged it, or store a message that it rejected.\n\n## Faults\n\n" +
		"| fault | description |\n|---|---|\n")
	for _, f := range Faults {
		fmt.Fprintf(b, "| %s | %s |\n", f.Name, f.Says)
	}
}

const peersHead = `
## Comparison with other brokers

The other brokers were tested with the same clients, load, faults, checker and network proxies
(` + "`trine drill run --peer`" + `). Their results are checked against Trine's guarantees.
The failover time targets apply only to Trine.
`

// measured writes the table of the rows that are wanted.
func measured(b *strings.Builder, rows []Row, wanted func(*Row) bool) {
	b.WriteString("\n| mode | fault | runs | rate | acknowledged | lost | duplicated | reordered | redelivered after ack | " +
		"unknown | rejected | median interruption | worst interruption | after repair | baseline | client errors | " +
		"guarantee | failover target | " +
		"errors returned to clients |\n" + strings.Repeat("|---", 19) + "|\n")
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

The client uses its default settings: a send timeout of 3 s, two retries, and a route refresh every 30 s. Soft
acknowledgments are FLUSH_DISK_TIMEOUT, FLUSH_SLAVE_TIMEOUT and SLAVE_NOT_AVAILABLE. They mean that the master has
the message, but they do not guarantee that it survives a failure. The delivery delay is the longest time in a run that a message with SEND_OK
took to reach a consumer (median and worst run). The consumer named "quick" refreshes its routes every second.

| mode | fault | runs | SEND_OK | SEND_OK lost | soft | soft lost | unknown outcome | median interruption | worst interruption | delivery delay |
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
