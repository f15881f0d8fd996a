package position

import "trine/internal/core"

// Finder is the part of front.Log that Resolve needs.
type Finder interface {
	Find(f core.Find, done func(core.Found, error))
}

// Resolve returns the offset at which a consumer continues whose position was valid in the given epoch. That is the
// position itself, or the offset at which the log was truncated if that is lower. The result is valid in s.History().
//
// Unless s.TruncatedSince(epoch), Resolve calls done before it returns. Otherwise it asks the stream's leader.
func Resolve(log Finder, s *core.Stream, at core.Offset, epoch core.Epoch, done func(core.Offset, error)) {
	if !s.TruncatedSince(epoch) {
		done(at, nil)
		return
	}
	next := s.Truncations
	for next[0].Epoch <= epoch {
		next = next[1:]
	}
	// A later truncation that went further back has also moved the end of this epoch.
	log.Find(core.Find{Stream: s.ID, Kind: core.FindEpochEnd, Epoch: next[0].Epoch - 1}, func(end core.Found, err error) {
		if err == nil && end.Offset < 0 {
			err = &core.Error{Op: "find truncation offset", Name: s.Name, Kind: core.Unavailable, Detail: "the leader is not ready"}
		}
		done(min(at, end.Offset), err)
	})
}

// Outdated reports whether a read was answered in a later epoch than s knows. That epoch may have begun with a
// truncation, so the caller must discard the answer, and check its position again with newer metadata. Under Raft,
// epochs change without the metadata, and a truncation needs an operator, so the metadata arrives long before records.
func Outdated(s *core.Stream, a *core.ReadAnswer) bool { return a.Epoch > s.Epoch && !s.Policy.Raft() }

// LastEpoch returns core.ReadPart.LastEpoch for a resolved position. The first epoch of a history need not have any
// records, so the log cannot check it.
func LastEpoch(s *core.Stream, epoch core.Epoch) core.Epoch {
	if epoch <= s.History().Epoch {
		return 0
	}
	return epoch
}
