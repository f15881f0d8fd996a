package tier

import (
	"context"

	"trine/internal/core"
)

// probePolls is the number of polls between two checks of the bucket.
const probePolls = 10

// bucketState is the result of the periodic checks. Nothing is uploaded, released or deleted while they fail.
type bucketState struct {
	cluster string // its directory, once a check has found the marker
	needed  bool   // a stream waits to upload
	checked bool

	markerMissing bool // since the last successful check

	err          error
	failingSince core.Time
	probing      core.Time // when the running check began, or 0
	nextPoll     uint64

	revision core.Revision // of the document DirectoryKey
	renewAt  core.Time
}

func (b *bucketState) ready() bool { return b.cluster != "" && b.err == nil }

// tendBucket starts a check when one is due. A cluster that has never uploaded anything checks only once.
func (k *keeper) tendBucket() {
	b := &k.bucket
	c, used := k.readClaim()
	unconfirmed := b.err == nil && b.cluster == "" && (used || b.needed || !b.checked)
	urgent := unconfirmed || b.ready() && k.awaitsConfirmation()
	if b.probing != 0 || !urgent && (k.polls < b.nextPoll || !used && b.err == nil) {
		return
	}
	b.probing, b.nextPoll = k.now(), k.polls+probePolls
	switch {
	case used:
		k.checkMarker(c, func(err error) {
			if k.probed(err); err == nil {
				b.cluster = c.directory
				k.recheckDamage()
			}
		})
	case b.needed:
		k.createDirectory(k.probed)
	default:
		k.background(func(ctx context.Context) error {
			return k.opt.Store.List(ctx, markerName, func(string, int64) bool { return false })
		}, k.probed)
	}
}

func (k *keeper) probed(err error) {
	b := &k.bucket
	switch {
	case err != nil && b.err == nil:
		b.failingSince = b.probing
		k.opt.Log.Error("tiered storage is unavailable; records stay on disk, and reads of history fail",
			"url", k.opt.Store.String(), "err", err)
	case err == nil && b.err != nil:
		k.opt.Log.Info("tiered storage is available again", "url", k.opt.Store.String())
	}
	if err == nil && b.markerMissing {
		b.markerMissing, k.record.restored = false, k.runtime.Now().Wall
	}
	b.err, b.probing, b.checked = err, 0, true
}
