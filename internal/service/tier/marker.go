package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
)

// DirectoryKey is the metadata document that names the cluster's directory in the bucket, followed by the cluster's
// recent tokens, newest first. Backups and standby links omit it.
const DirectoryKey = "cluster/tier"

// The marker is an object in the cluster's directory. It contains a token, which the cluster replaces regularly: first
// in its metadata, and then in the bucket. A cluster that was started from a copy of the data directories does not
// know the later tokens. It must change nothing in the bucket, because it would take the newer objects for garbage.
const (
	markerName = "marker"
	tokenBytes = 16
	tokensKept = 8
)

// claim is the content of the document DirectoryKey.
type claim struct {
	directory string
	tokens    []string
	revision  core.Revision
}

func (k *keeper) readClaim() (c claim, found bool) {
	doc, _ := k.node.Get(DirectoryKey)
	words := strings.Fields(string(doc.Value))
	if len(words) < 2 {
		return c, false
	}
	return claim{words[0], words[1:], doc.Revision}, true
}

func (c *claim) change() []core.Change {
	return []core.Change{{Key: DirectoryKey, Value: []byte(c.directory + " " + strings.Join(c.tokens, " ")), Expect: c.revision}}
}

func (c *claim) markerKey() string { return c.directory + "/" + markerName }

func (k *keeper) newToken() string { return fmt.Sprintf("%0*x", tokenBytes, k.runtime.Random()) }

func (k *keeper) writeMarker(c *claim, done func(error)) {
	k.background(func(ctx context.Context) error { return k.put(ctx, c.markerKey(), [][]byte{[]byte(c.tokens[0])}) }, done)
}

// createDirectory writes a marker under a new name, and records that name unless another node was faster.
func (k *keeper) createDirectory(done func(error)) {
	c := &claim{k.newToken(), []string{k.newToken()}, core.NoRevision}
	k.writeMarker(c, func(err error) {
		if err != nil {
			done(err)
			return
		}
		k.node.Put(c.change(), func(_ core.Revision, err error) {
			k.background(func(ctx context.Context) error {
				if core.KindOf(err) == core.Conflict {
					return k.delete(ctx, []string{c.markerKey()})
				}
				return nil // the bucket works, and the next poll tries again
			}, done)
		})
	})
}

// checkMarker verifies that the directory belongs to this cluster, and renews its token when that is due.
func (k *keeper) checkMarker(c claim, done func(error)) {
	var token []byte
	k.background(func(ctx context.Context) (err error) {
		token, err = k.opt.Store.Get(ctx, c.markerKey(), 0, tokenBytes)
		return err
	}, func(err error) {
		switch {
		case errors.Is(err, ErrMissing):
			k.bucket.markerMissing = true
			done(k.markerError(&c, "is missing or truncated, so the bucket may be the wrong one or empty; check --tier-url and "+
				"--tier-endpoint. If they are right"))
		case err != nil:
			done(err)
		case slices.Contains(c.tokens, string(token)):
			k.renewToken(c, string(token), done)
		default:
			k.checkUnknownToken(string(token), done)
		}
	})
}

// checkUnknownToken looks for the marker's token in current metadata, because this node's may be out of date.
func (k *keeper) checkUnknownToken(token string, done func(error)) {
	k.node.Sync(func(err error) {
		k.after(0, func() {
			c, _ := k.readClaim()
			if err != nil || slices.Contains(c.tokens, token) {
				done(err)
				return
			}
			// The operator learns how to confirm the marker only after the hold is stored.
			k.startHold(func(err error) {
				if err == nil {
					err = k.markerError(&c, "was changed by another copy of this cluster, or the data directories are "+
						"an old copy. If no other copy runs, and its newer objects may be deleted after a week")
				}
				done(err)
			})
		})
	})
}

func (k *keeper) markerError(c *claim, problem string) error {
	return fmt.Errorf("the marker %s/%s %s, write the text %s to that object", k.opt.Store, c.markerKey(), problem, c.tokens[0])
}

// renewToken replaces the token if no node has done so for Options.MarkerInterval. A node that has just started waits
// twice as long, so that a cluster that is still running comes first.
func (k *keeper) renewToken(c claim, inMarker string, done func(error)) {
	b, now := &k.bucket, k.now()
	if b.revision != c.revision {
		b.revision, b.renewAt = c.revision, max(b.renewAt, now+core.Time(k.opt.MarkerInterval))
	}
	if now < b.renewAt {
		done(nil)
		return
	}
	others := slices.DeleteFunc(c.tokens, func(t string) bool { return t == inMarker })
	c.tokens = slices.Concat([]string{k.newToken(), inMarker}, others[:min(len(others), tokensKept-2)])
	b.renewAt = now + core.Time(k.opt.MarkerInterval)
	k.node.Put(c.change(), func(_ core.Revision, err error) {
		if err == nil {
			k.writeMarker(&c, func(error) {}) // the previous token stays valid
		}
	})
	done(nil)
}
