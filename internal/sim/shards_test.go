package sim

import (
	"fmt"
	"os"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// SIM_SHARDS=all gives the nodes of every test data shards. SIM_SHARDS=audit also checks each of their steps.
func init() {
	mode := os.Getenv("SIM_SHARDS")
	if alwaysSharded = mode != ""; mode == "audit" {
		auditEvery = 1
	}
}

// mixedSeed returns the seed for the nth run of a test. In two of seven runs, the nodes have data shards.
func mixedSeed(n uint64) uint64 {
	if os.Getenv("SIM_SEED") == "" && (n%7 == 2 || n%7 == 4) {
		return n + shardedSeeds
	}
	return n
}

// partitions is a node with streams that one Read can span.
type partitions struct {
	t       *testing.T
	w       *World
	n       *Node
	streams []*core.Stream

	partBytesMax int // of each stream in a Read
}

// eachShardCount runs a test on nodes without data shards, and with one to four.
func eachShardCount(t *testing.T, test func(*partitions)) {
	t.Parallel()
	tested := map[int]bool{}
	for seed := uint64(shardedSeeds); len(tested) < 5; seed++ {
		w := start(t, seed, 1)
		if count := len(w.Nodes[0].loops); !tested[count] {
			tested[count] = true
			t.Run(fmt.Sprint(count, " data shards"), func(t *testing.T) {
				p := &partitions{t: t, w: w, n: w.Nodes[0], partBytesMax: 1 << 20}
				for i := range 8 {
					p.streams = append(p.streams, define(t, w, p.n, core.Definition{Name: fmt.Sprint("s", i),
						Policy: core.Single(core.FlushLazy)}))
				}
				test(p)
			})
		}
	}
}

// write appends a batch of a little more than 1,000 bytes.
func (p *partitions) write(stream int) {
	var o outcome
	p.n.Ask(&request.Append{Appends: []core.Append{{Stream: p.streams[stream].ID, To: &o,
		Records: []core.Record{{Stamp: -1, Value: make([]byte, 1000)}}}}})
	if !p.w.Until(core.Second, func() bool { return len(o.got) == 1 }) || o.errs[0] != nil {
		p.t.Fatalf("append failed: %v", o.errs)
	}
}

// read starts a Read of all streams. The function that it returns waits for a time, and describes the answer by the
// number of batches for each stream.
func (p *partitions) read(r core.Read) (answer func(wait core.Time) string) {
	for _, st := range p.streams {
		r.Parts = append(r.Parts, core.ReadPart{Stream: st.ID, BytesMax: p.partBytesMax})
	}
	got := ""
	p.n.Ask(&request.Read{Args: &r, Done: func(answers []core.ReadAnswer) {
		for _, a := range answers {
			if a.Err != nil {
				got += "!"
			} else {
				got += fmt.Sprint(len(a.Batches))
			}
		}
	}})
	return func(wait core.Time) string {
		p.w.Run(wait)
		return got
	}
}

func (p *partitions) expect(got, want string) {
	p.t.Helper()
	if got != want {
		p.t.Errorf("the read returned %q, want %q", got, want)
	}
}

const moment = 50 * core.Millisecond

func TestReadOfSeveralStreamsIsWokenByAnyOfThem(t *testing.T) {
	eachShardCount(t, func(p *partitions) {
		answer := p.read(core.Read{BytesMin: 1, Wait: core.Minute})
		p.expect(answer(core.Second), "")
		p.write(5)
		p.expect(answer(moment), "00000100")
	})
}

func TestReadOfSeveralStreamsWaitsForItsMinimum(t *testing.T) {
	eachShardCount(t, func(p *partitions) {
		answer := p.read(core.Read{BytesMin: 3500, Wait: core.Minute})
		for _, stream := range []int{1, 1, 6} {
			p.write(stream)
			p.expect(answer(moment), "")
		}
		p.write(3)
		p.expect(answer(moment), "02010010")
	})
}

func TestReadOfSeveralStreamsEndsAtItsDeadline(t *testing.T) {
	eachShardCount(t, func(p *partitions) {
		p.write(2)
		for range 2 { // from memory, then from disk
			answer := p.read(core.Read{BytesMin: 1 << 19, Wait: core.Second})
			p.expect(answer(core.Second-moment), "")
			p.expect(answer(2*moment), "00100000")
			p.w.Run(longRest)
		}
	})
}

func TestReadOfSeveralStreamsExceedsItsLimitByOneBatchAtMost(t *testing.T) {
	eachShardCount(t, func(p *partitions) {
		for stream := 2; stream < 8; stream++ {
			p.write(stream)
		}
		p.expect(p.read(core.Read{BytesMax: 1})(moment), "00100000")
		p.expect(p.read(core.Read{})(moment), "00111111")
	})
}

func TestReadOfSeveralStreamsGivesItsLimitToTheOneWithABacklog(t *testing.T) {
	eachShardCount(t, func(p *partitions) {
		for range 12 {
			p.write(3)
		}
		p.expect(p.read(core.Read{BytesMin: 5000, BytesMax: 9000, Wait: core.Minute})(moment), "00070000")
	})
}

func TestReadOfSeveralStreamsReportsADeletedOne(t *testing.T) {
	eachShardCount(t, func(p *partitions) {
		answer := p.read(core.Read{BytesMin: 1, Wait: core.Minute})
		p.expect(answer(moment), "")
		p.n.Ask(&request.Remove{Name: "s4", Done: func(error) {}})
		p.expect(answer(moment), "0000!000")
	})
}

func TestFingerprintCoversTheNodeButNotTheShardItself(t *testing.T) {
	eachShardCount(t, func(p *partitions) {
		if len(p.n.loops) < 2 {
			return
		}
		id := p.streams[0].ID
		owner := p.n.sh.Router().Of(id)
		own, other := p.n.sh.Data(owner), p.n.sh.Data(owner%len(p.n.loops)+1)
		ownBefore, otherBefore := fingerprintAround(own), fingerprintAround(other)
		ask := &request.Append{Appends: []core.Append{{Stream: id, Records: []core.Record{{Stamp: -1}}}}}
		own.Step(p.n.machineNow(), []shard.Event{{Kind: shard.Asked, Ask: ask}}, new(shard.Turn))
		if fingerprintAround(own) != ownBefore || fingerprintAround(other) == otherBefore {
			p.t.Error("an append must change only the fingerprints around other shards")
		}
		p.n.sh.Step(p.n.machineNow(), []shard.Event{{Kind: shard.Congested, Gone: true}}, new(shard.Turn))
		if fingerprintAround(own) == ownBefore {
			p.t.Error("a control step did not change the fingerprint")
		}
	})
}
