//go:build full

package kafka

import (
	"regexp"
	"slices"
	"strings"

	"trine/tests/support/sequence"
)

// sharePlace stands for the share group, which must receive each record of t/0 in addition.
const sharePlace = "the share group"

// shareDeliveryLimit is the default of group.share.delivery.count.limit.
const shareDeliveryLimit = 5

var errorName = regexp.MustCompile(`^[A-Z_]+$`)

// confirmedRecord is a record with the offset that its produce request has returned.
type confirmedRecord struct {
	partition, key, value string
	offset                int
	transaction           string          // the producer, while its transaction is open
	stored, shared        *sequence.Entry // shared is nil unless the share group must receive the record
}

// accountant requires a consumer of committed records to find each confirmed record at its offset at the end.
type accountant struct {
	ledger  *sequence.Ledger
	records []*confirmedRecord

	shareFromEarliest bool
	shareStarted      bool // the share group has an offset, so it must receive all further records
}

func account(t sequence.Transcript, ledger *sequence.Ledger) {
	a := &accountant{ledger: ledger}
	for _, step := range t {
		c := sequence.Parse(step.Command)
		for _, note := range step.Notes {
			if n := sequence.Parse(note); n.Verb == "confirmed" {
				a.confirm(c, n)
			}
		}
		succeeded := !slices.ContainsFunc(step.Got, errorName.MatchString)
		a.applyToLog(c, step, succeeded)
		a.applyToShareGroup(c, step, succeeded)
	}
}

// drainCommands commits the open transactions. Initializing their producers ends those that cannot commit.
func drainCommands(t sequence.Transcript, missing []*sequence.Entry) (commands []string) {
	for _, producer := range []string{"x", "y", "old"} {
		if contains(t, `produce .* by=`+producer+`\b.*`) {
			commands = append(commands, "end "+producer+" commit=true", "init "+producer)
		}
	}
	for _, place := range sequence.Places(missing) {
		if place == sharePlace {
			commands = append(commands, "share-leave a", "share-leave b", "share-consume c types=a")
		} else {
			commands = append(commands, "fetch "+place+" committed=true")
		}
	}
	return commands
}

// confirm applies the note "confirmed PARTITION OFFSET VALUE key=KEY".
func (a *accountant) confirm(c, note sequence.Command) {
	r := &confirmedRecord{partition: note.Args[0], offset: numbers(note.Args[1])[0], value: note.Args[2], key: note.Options["key"]}
	if slices.ContainsFunc(a.records, func(other *confirmedRecord) bool {
		return other.partition == r.partition && other.offset == r.offset && other.value == r.value
	}) {
		return // the response to a repeated batch
	}
	if c.Options["by"] != "i" {
		r.transaction = c.Options["by"]
	}
	r.stored = a.ledger.Confirm(r.partition, r.value)
	if a.shareFromEarliest || a.shareStarted {
		r.shared = a.ledger.Confirm(sharePlace, r.value)
	}
	a.records = append(a.records, r)
}

func (r *confirmedRecord) remove(reason string) {
	r.stored.Resolve(reason)
	r.shared.Resolve(reason)
}

func (a *accountant) applyToLog(c sequence.Command, step sequence.Step, succeeded bool) {
	var kept []*confirmedRecord
	for i, r := range a.records {
		switch {
		case c.Verb == "init" && r.transaction == c.Args[0] && !slices.Contains(step.Got, "transaction Ongoing"):
			r.remove("aborted by a new epoch")
			r.transaction, r.key = "", ""
		case !succeeded:
		case c.Verb == "end" && r.transaction == c.Args[0]:
			if c.Bool("stale") { // it can be the retry of an earlier request, which leaves this transaction open
				a.ledger.Allow("aborted with an earlier epoch", 1, r.stored)
			} else if !c.Bool("commit") {
				r.remove("aborted")
				r.transaction, r.key = "", ""
			} else {
				r.transaction = ""
			}
		case c.Verb == "delete-topic" && strings.HasPrefix(r.partition, c.Args[0]+"/"):
			r.remove("deleted with its topic")
			continue
		case c.Verb == "trim" && r.partition == c.Args[0] && (r.offset < c.Int("offset", 0) || c.Int("offset", 0) < 0):
			r.remove("deleted by DeleteRecords")
		case c.Verb == "compact" && r.key != "" && slices.ContainsFunc(a.records[i+1:], r.isSupersededBy):
			r.remove("compacted")
		case c.Verb == "fetch" && step.Drain && r.partition == c.Args[0] && slices.ContainsFunc(step.Got, r.isFetched):
			r.stored.Resolve(sequence.Stored)
		}
		kept = append(kept, r)
	}
	a.records = kept
}

// isSupersededBy relies on aborted records having no key.
func (r *confirmedRecord) isSupersededBy(later *confirmedRecord) bool {
	return later.partition == r.partition && later.key == r.key && later.transaction == ""
}

// isFetched reports whether a result of the form "OFFSET KEY=VALUE time=TIME" is this record.
func (r *confirmedRecord) isFetched(line string) bool {
	return strings.Contains(line, "="+r.value+" time=") && numbers(line)[0] == r.offset
}

func (a *accountant) applyToShareGroup(c sequence.Command, step sequence.Step, succeeded bool) {
	for _, note := range step.Notes {
		if value, ok := strings.CutPrefix(note, "settled "); ok {
			a.ledger.Resolve(sharePlace, value, sequence.Delivered)
		}
	}
	switch {
	case c.Verb == "share-fetch" || c.Verb == "share-consume":
		a.shareStarted = a.shareStarted || succeeded
		for _, line := range step.Got {
			if d := sequence.Parse(line); d.Int("delivery", 0) >= shareDeliveryLimit {
				a.ledger.Resolve(sharePlace, d.Args[0], "delivery limit")
			}
		}
	case !succeeded:
	case c.Verb == "share-configure":
		a.shareFromEarliest = c.Options["share.auto.offset.reset"] == "earliest"
	case c.Verb == "share-reset":
		a.shareStarted = true
		for _, r := range a.records {
			if r.offset < c.Int("offset", 0) {
				r.shared.Resolve("skipped by an offset reset")
			}
		}
	case c.Verb == "share-delete-offsets" || c.Verb == "delete-group" && c.Options["group"] == "s":
		a.shareStarted = false
		if !a.shareFromEarliest {
			a.ledger.ResolveAll(sharePlace, "skipped after the group's offsets were deleted")
		}
	}
}
