package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// The planted bugs of transactions. Each takes away what the core makes sure of.
const (
	LateMarker   = "a late marker ends the next transaction"
	HalfVerdict  = "one stream hears another verdict"
	UntoldAborts = "readers are not told what was aborted"
	WrittenTwice = "a late batch is written again"
	Overlooked   = "a successor overlooks an open transaction"
)

// TransactionBugs gives them with the harm that each must do: one of the classes. EarlyAck is one that other
// loads know, too.
func TransactionBugs() map[string][]Class {
	return map[string][]Class{
		LateMarker:   {Torn, Lost, Uncommitted},
		HalfVerdict:  {Torn, Lost},
		UntoldAborts: {Uncommitted},
		WrittenTwice: {Repeated},
		Overlooked:   {Torn, Lost, Uncommitted, Stuck},
		EarlyAck:     {Torn, Lost},
	}
}

// late changes what comes a second time.
func (p *Plant) late(c *coordinator, data []byte, as *core.TxnAppend) ([]byte, *core.TxnAppend) {
	h, _ := record.Parse(data)
	switch {
	case p.is(LateMarker) && h.Control() && !as.Strict:
		p.Times++
		return record.NewMarker(record.MarkerOf(data), h.Producer, h.ProducerEpoch, c.epoch, h.Max), &core.TxnAppend{}
	case p.is(WrittenTwice) && !h.Control():
		p.Times++
		data = slices.Clone(data)
		record.SetProducer(data, -1, -1, -1, false)
	}
	return data, as
}

// flips says whether a stream is told that a transaction was aborted.
func (p *Plant) flips(x *txnPart) bool {
	if !p.is(HalfVerdict) || x.s.policy.Raft() {
		return false
	}
	p.Times++
	return true
}

// overlooks reports whether a successor ignores that a marker was refused.
func (p *Plant) overlooks() bool {
	if !p.is(Overlooked) {
		return false
	}
	p.Times++
	return true
}

// untold leaves out what readers are told.
func (p *Plant) untold(all []core.Span) []core.Span {
	if !p.is(UntoldAborts) || len(all) == 0 {
		return all
	}
	p.Times++
	return nil
}
