package auth_test

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// batchedMetadata lets a test choose the batches that a gate receives.
type batchedMetadata struct {
	*authtest.Metadata
	notify func([]core.Document)
}

func (m *batchedMetadata) Watch(_ string, changed func([]core.Document)) { m.notify = changed }

func TestNodeThatCatchesUpReportsTheDeletionOfARecreatedUser(t *testing.T) {
	stored := func(name string, revision core.Revision) core.Document {
		c := authtest.User(auth.Account{Name: name})
		return core.Document{Key: c.Key, Value: c.Value, Revision: revision}
	}
	ann, bob := stored("ann", 1), stored("bob", 2)
	for name, c := range map[string]struct {
		batch []core.Document
		want  []string
	}{
		"password change":                    {[]core.Document{stored("ann", 3)}, nil},
		"log":                                {[]core.Document{{Key: ann.Key, Revision: 3}, stored("ann", 4)}, []string{"ann"}},
		"checkpoint":                         {[]core.Document{{Key: "gate/id/ann", Value: []byte("new"), Revision: 4}, stored("ann", 4), bob}, []string{"ann"}},
		"checkpoint after a password change": {[]core.Document{stored("ann", 4), bob}, nil},
	} {
		m := &batchedMetadata{Metadata: authtest.NewMetadata(t)}
		g := authtest.Must(auth.New(m, auth.Options{NoGuest: true, HashCost: auth.MinHashCost}))
		t.Cleanup(g.Close)
		var deleted []string
		g.OnUser(func(user string, exists bool) {
			if !exists {
				deleted = append(deleted, user)
			}
		})
		m.notify([]core.Document{ann, bob})
		m.notify(c.batch)
		if got := slices.Compact(deleted); !slices.Equal(got, c.want) {
			t.Errorf("%s: deleted users are %v, want %v", name, got, c.want)
		}
	}
}
