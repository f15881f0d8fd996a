package producers

import (
	"errors"
	"testing"
	"time"

	"trine/internal/front/fronttest"
)

func TestProducerIDsOfNodesThatTakeBlocksAtOnceAreUnique(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	defer b.Close()
	nodes := []*IDs{NewIDs(b.Cluster()), NewIDs(b.Cluster())}
	type got struct {
		id  int64
		err error
	}
	ids := make(chan got, 10_000)
	for range 2500 {
		for _, node := range nodes {
			if id, ok := node.Take(func(id int64, err error) { ids <- got{id, err} }); ok {
				ids <- got{id, nil}
			}
		}
	}
	seen := map[int64]bool{}
	for range 5000 {
		select {
		case g := <-ids:
			if g.err != nil || seen[g.id] {
				t.Fatal(g)
			}
			seen[g.id] = true
		case <-time.After(30 * time.Second):
			t.Fatal(errors.New("an id is missing"), len(seen))
		}
	}
}
