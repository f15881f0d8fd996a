package monitor

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/util/ctxtime"
)

// Restorer is a Keeper whose groups can be given their offsets in a restored topic even while they have members.
type Restorer interface {
	Keeper
	// Prepare has the cluster keep groups, if it does not yet.
	Prepare(ctx context.Context) error
	// Prepared reports whether the cluster keeps groups. If it does not, no group exists.
	Prepared(ctx context.Context) (bool, error)
	// RestoreOffsets is SetOffsets whatever members the group has.
	RestoreOffsets(ctx context.Context, group string, at []Progress) error
}

// ErrNotServed is the cause of an error about a group whose protocol this node does not serve.
var ErrNotServed = errors.New("this node does not serve the group's protocol")

const (
	restoreMax   = 30 * time.Second // for groups whose coordinator is changing
	restoreRetry = 100 * time.Millisecond
	// restoreBytes bounds what one node tells another at once, in a request's path.
	restoreBytes = 200 << 10
)

// RestoreOffsets has a group go on from there.
func (s *Survey) RestoreOffsets(ctx context.Context, p sharing.Protocol, group string, at []Progress) error {
	k, err := s.keeper(p)
	if err != nil {
		return &core.Error{Op: "restore offsets of group", Name: group, Kind: core.Invalid, Err: ErrNotServed}
	}
	r, is := k.(Restorer)
	if !is {
		return &core.Error{Op: "restore offsets of group", Name: group, Kind: core.Invalid, Detail: "unsupported protocol " + string(p)}
	}
	ctx, cancel := context.WithTimeout(ctx, restoreMax)
	defer cancel()
	if err := r.Prepare(ctx); err != nil {
		return err
	}
	defer s.groups.Forget()
	for len(at) > 0 {
		n := fitting(at)
		err := s.change(ctx, k, group, change{at: at[:n], restore: true})
		if core.KindOf(err) != core.Unavailable {
			if err != nil {
				return err
			}
			at = at[n:]
			continue
		}
		if ctxtime.Sleep(ctx, restoreRetry) != nil {
			return err
		}
	}
	return nil
}

// fitting returns how many of the offsets one node can send to another at once.
func fitting(at []Progress) (n int) {
	for size := 0; n < len(at) && n < placesOnce && size < restoreBytes; n++ {
		b, err := json.Marshal(&at[n])
		core.Assert(err == nil, "failed to encode offsets: %v", err)
		size += len(url.QueryEscape(string(b)))
	}
	return n
}
