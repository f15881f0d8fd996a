package txn

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

// step is a request about the id "x", and its answer as Kafka 4.2 gives it.
type step struct {
	what any // or a core.Time that passes, or what ends before the next request: written, all
	want string
}

type until string

const (
	written until = "written" // all but markers
	all     until = "all"
)

func begin(given ...int64) *Init {
	q := &Init{TimeoutMs: 60_000, Producer: -1, Epoch: -1}
	if given != nil {
		q.Producer, q.Epoch = given[0], int16(given[1])
	}
	return q
}

func add(producer int64, epoch int16, version int16, partitions ...int32) *Add {
	q := &Add{Producer: producer, Epoch: epoch, Version: version}
	for _, p := range partitions {
		q.Partitions = append(q.Partitions, Partition{"t", p})
	}
	return q
}

func verify(producer int64, epoch int16, partitions ...int32) *Verify {
	return (*Verify)(add(producer, epoch, 0, partitions...))
}

func end(producer int64, epoch int16, version int16, commit bool) *End {
	return &End{Producer: producer, Epoch: epoch, Version: version, Commit: commit}
}

// stories are the tables of what Kafka 4.2 answers. Producer ids begin at 269.
var stories = map[string][]step{
	"a client begins again, and asks again": {{begin(), "269/0"}, {begin(), "269/1"}, {begin(269, 1), "269/2"},
		{begin(269, 1), "269/2"}, {begin(269, 0), "90"}, {begin(269, 3), "90"}, {begin(1269, 0), "90"}},
	"times that are not allowed": {{&Init{TimeoutMs: 0, Producer: -1}, "50"}, {&Init{TimeoutMs: -1, Producer: -1}, "50"},
		{&Init{TimeoutMs: 900_001, Producer: -1}, "50"}, {&Init{TimeoutMs: 900_000, Producer: -1}, "269/0"}},
	"an id that nobody knows": {{end(1, 0, 0, true), "49"}, {end(1, 0, 2, true), "49"}, {add(1, 0, 0, 1), "49"},
		{verify(1, 0, 1), "49"}, {begin(7, 3), "269/0"}},
	"version 1 ends nothing": {{begin(), "269/0"}, {end(269, 0, 0, true), "48"}, {end(269, 0, 0, false), "48"}},
	"version 1 commits, twice": {{begin(), "269/0"}, {add(269, 0, 0, 1, 2), "0"}, {add(269, 0, 0, 2), "0"},
		{end(269, 0, 0, true), "0"}, {written, ""}, {end(269, 0, 0, true), "51"}, {all, ""}, {end(269, 0, 0, true), "0"},
		{end(269, 0, 0, false), "48"}, {end(269, 1, 0, true), "90"}, {add(269, 0, 0, 1), "0"}, {end(269, 0, 0, false), "0"},
		{end(269, 0, 0, false), "0"}, {end(269, 0, 0, true), "48"}},
	"partitions of another producer": {{begin(), "269/0"}, {begin(), "269/1"}, {add(270, 1, 0, 1), "49"},
		{add(269, 0, 0, 1), "90"}, {add(269, 2, 0, 1), "90"}},
	"version 1 verifies": {{begin(), "269/0"}, {verify(269, 0, 1), "[120]"}, {add(269, 0, 0, 1), "0"},
		{verify(269, 0, 1, 2), "[0 120]"}, {verify(269, 1, 1), "90"}, {verify(270, 0, 1), "49"}, {end(269, 0, 0, true), "0"},
		{written, ""}, {verify(269, 0, 1), "51"}, {all, ""}, {verify(269, 0, 1), "[120]"}},
	"version 2 commits, twice": {{begin(269, 1), "269/0"}, {add(269, 0, 2, 1), "0"}, {end(269, 0, 2, true), "269/1"},
		{written, ""}, {end(269, 0, 2, true), "51"}, {end(269, 1, 2, false), "51"}, {all, ""}, {end(269, 0, 2, true), "269/1"},
		{end(269, 0, 2, false), "48"}, {end(269, 1, 2, true), "48"}, {end(269, 1, 2, false), "269/2"}, {add(269, 1, 2, 1), "90"}},
	"version 2 aborts, twice": {{begin(), "269/0"}, {add(269, 0, 2, 1), "0"}, {end(269, 0, 2, false), "269/1"},
		{end(269, 0, 2, false), "269/1"}, {end(269, 0, 2, true), "48"}, {end(269, 1, 2, true), "48"},
		{end(269, 1, 2, false), "269/2"}},
	"version 2 aborts before anything was sent": {{begin(), "269/0"}, {begin(), "269/1"}, {end(269, 0, 2, false), "90"},
		{end(269, 0, 2, true), "90"}, {end(269, 1, 2, true), "48"}, {end(269, 1, 2, false), "269/2"}, {add(269, 2, 2, 1), "0"}},
	"a repetition does not end the next transaction": {{begin(), "269/0"}, {add(269, 0, 2, 1), "0"},
		{end(269, 0, 2, true), "269/1"}, {add(269, 1, 2, 1), "0"}, {end(269, 0, 2, true), "90"}, {end(269, 1, 2, true), "269/2"}},
	"a new client fences the one whose transaction is open": {{begin(), "269/0"}, {begin(), "269/1"}, {add(269, 1, 2, 1), "0"},
		{begin(), "51"}, {written, ""}, {begin(), "51"}, {all, ""}, {begin(), "269/3"}, {add(269, 1, 2, 1), "90"},
		{end(269, 1, 2, true), "90"}},
	"a client that was fenced ends nobody's transaction": {{begin(), "269/0"}, {begin(), "269/1"}, {add(269, 1, 2, 1), "0"},
		{begin(269, 0), "90"}, {end(269, 1, 2, true), "269/2"}},
	"a transaction that takes too long": {{begin(), "269/0"}, {add(269, 0, 2, 1), "0"}, {61 * core.Second, ""}, {all, ""},
		{add(269, 0, 2, 1), "90"}, {end(269, 0, 2, true), "48"}, {end(269, 0, 2, false), "269/1"}, {begin(269, 0), "269/1"}},
	"a transaction of version 1 that takes too long": {{begin(), "269/0"}, {add(269, 0, 0, 1), "0"},
		{59 * core.Second, ""}, {add(269, 0, 0, 2), "0"}, {2 * core.Second, ""}, {all, ""}, {end(269, 0, 0, true), "90"},
		{verify(269, 0, 1), "90"}, {begin(269, 0), "269/1"}, {add(269, 1, 0, 1), "0"}},
	"an id that nobody uses is forgotten": {{begin(), "269/0"}, {7*24*core.Hour - core.Minute, ""}, {begin(), "269/1"},
		{7*24*core.Hour + core.Minute, ""}, {all, ""}, {end(269, 1, 2, false), "49"}, {begin(), "270/0"}},
	"an open transaction is never forgotten": {{&Init{TimeoutMs: 900_000, Producer: -1}, "269/0"}, {add(269, 0, 2, 1), "0"},
		{end(269, 0, 2, true), "269/1"}, {written, ""}, {8 * 24 * core.Hour, ""}, {end(269, 0, 2, true), "51"}},
}

func (b *bench) play(t *testing.T, story []step) {
	t.Helper()
	held := false // markers wait
	for i, s := range story {
		switch what := s.what.(type) {
		case core.Time:
			b.pass(what)
			continue
		case until:
			held = what == written
			continue
		}
		if !held {
			b.calm()
		}
		if b.restless {
			if b.load(Config{}); !held {
				b.calm()
			}
		}
		id := b.ask("x", s.what)
		b.write()
		if got := text(b.answers[id]); got != s.want {
			t.Fatalf("step %d, %T%+v: %s, should be %s", i+1, s.what, s.what, got, s.want)
		}
	}
}

// text is an answer in few words.
func text(what any) string {
	a, ok := what.(Answer)
	switch {
	case !ok:
		return fmt.Sprint(what)
	case a.Code == 0 && a.Codes != nil:
		return fmt.Sprint(a.Codes)
	case a.Code == 0 && a.Producer >= 0:
		return fmt.Sprint(a.Producer, "/", a.Epoch)
	}
	return fmt.Sprint(a.Code)
}

func TestAnswersAreThoseOfKafka(t *testing.T) {
	for name, story := range stories {
		t.Run(name, func(t *testing.T) { newBench(Config{}).play(t, story) })
	}
}
