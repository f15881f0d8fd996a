package matrix

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"trine/tests/support/nodes"
)

// Phase is a part of a column's run. The phases are numbered from 0, in which the rows build their state.
type Phase int

// Schedule makes all rows finish a phase before any of them begins the next.
type Schedule struct {
	descriptions []string
	checked      Phase
	reached      []sync.WaitGroup // the rows that have not finished the phase before
	begun        []chan struct{}
	current      Phase
	aborted      atomic.Bool
	host         func() string // see ExplainBy
}

// NewSchedule returns a schedule with one phase for each description, such as "after the copy". Exceptions apply from
// the phase checked on. The column must call Close.
func NewSchedule(checked Phase, descriptions ...string) *Schedule {
	s := &Schedule{descriptions: descriptions, checked: checked, reached: make([]sync.WaitGroup, len(descriptions))}
	for range descriptions {
		s.begun = append(s.begun, make(chan struct{}))
	}
	return s
}

func (s *Schedule) last() Phase { return Phase(len(s.begun) - 1) }

// AwaitRows waits until all rows have finished the current phase.
func (s *Schedule) AwaitRows() { s.reached[s.current+1].Wait() }

// BeginNext lets the rows begin the next phase.
func (s *Schedule) BeginNext() {
	s.current++
	close(s.begun[s.current])
}

// Close stops the rows that wait for a phase, which happens only if the column has failed.
func (s *Schedule) Close() {
	for s.current < s.last() {
		s.aborted.Store(true)
		s.BeginNext()
	}
}

// Sample returns size columns that a seed selects. An environment variable can specify another seed.
func Sample[C any](t *testing.T, columns []C, size int, variable string, seed uint64) []C {
	if text := os.Getenv(variable); text != "" {
		seed = nodes.Must(strconv.ParseUint(text, 10, 64))(t)
	}
	t.Logf("%s=%d", variable, seed)
	sample := slices.Clone(columns)
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(sample), func(i, j int) { sample[i], sample[j] = sample[j], sample[i] })
	return sample[:size]
}

// Column is a column of a matrix.
type Column interface {
	Name() string
	Test(*testing.T)
}

// RunColumns runs each column as a subtest, and at most limit of them at the same time. It does not use t.Parallel,
// whose limit is the number of cores: a column mostly waits.
func RunColumns[C Column](t *testing.T, columns []C, limit int) {
	var running sync.WaitGroup
	slots := make(chan struct{}, limit)
	for _, column := range columns {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(column.Name(), column.Test)
		})
	}
	running.Wait()
}
