package catalog

import (
	"fmt"
	"slices"
	"testing"
)

// A checkpoint may list a disk both as a replica of a stream and as its witness. The replica takes precedence, because
// its flag decides whether it counts as having the messages.
func TestInSyncChangeAppliesToAReplicaBeforeTheWitness(t *testing.T) {
	for i := range 2 {
		t.Run(fmt.Sprint("replica ", i), func(t *testing.T) {
			s := &scenario{t: t}
			s.run("nodes --W", true)
			s.run("define majority2 12", true)
			st := s.stream("s")
			st.Witness = st.Members[i]
			members, witness := slices.Clone(st.Members), st.Witness
			for _, add := range []bool{false, true} {
				s.must(InSync([]InSyncChange{{Stream: st.ID, Gen: st.Gen, Epoch: st.Epoch, Disk: witness.Disk, Add: add}}))
				members[i].InSync = add
				if got := s.stream("s"); !slices.Equal(got.Members, members) || got.Witness != witness {
					t.Fatalf("got replicas %v and witness %v, want %v and %v", got.Members, got.Witness, members, witness)
				}
			}
		})
	}
}
