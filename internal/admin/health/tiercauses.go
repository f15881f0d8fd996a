package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/tier"
	"trine/internal/util/english"
)

// The kinds of Cause that concern tiered storage.
const (
	causeNoBucket          = "tier_not_configured"
	causeOtherBucket       = "tier_url_mismatch"
	causeBucketUnavailable = "tier_unavailable"
	causeUploadsBlocked    = "tier_blocked"
	causeUploadsDelayed    = "tier_delayed"
	causeTierFailing       = "tier_failing"
	causeObjectDamaged     = "tier_damaged"
	causeObjectUnreadable  = "tier_unreadable"
	causeWritesThrottled   = "tier_throttled"
)

// addTier adds the state of tiered storage on each node, its faults, and the risk that the bucket poses.
func (h *Report) addTier(said *told, f *tierFacts, names int) {
	h.Bucket = f.risk(names, func(sharing.Protocol, string, string) bool { return true })
	const sameURL = "start every node with the same --tier-url"
	var first *NodeHealth
	for i := range h.Nodes {
		n := &h.Nodes[i]
		id := n.Node.Node
		if n.Witness || !slices.Contains(said.answered, id) {
			continue
		}
		if n.Tier = said.buckets[id]; n.Tier == nil {
			if h.Bucket != nil { // a node also downloads for its clients, whichever replicas it has
				h.addTierCause(id, causeNoBucket, sameURL, "no bucket is configured, so it cannot upload records or read history")
			}
			continue
		}
		if first == nil {
			first = n
		} else if n.Tier.URL != first.Tier.URL {
			h.addTierCause(id, causeOtherBucket, sameURL, "its bucket is %s, but that of node %d is %s", n.Tier.URL, first.Node.Node, first.Tier.URL)
		}
		if h.lacksMetadata(id) {
			continue
		}
		if n.Tier.Error != "" {
			h.addUnavailableBucket(id, n.Tier, f)
		} else {
			h.addTierProblems(id, h.ofCommittingStreams(n.Tier.Problems), f)
		}
	}
	h.addUnreadableObjects(f)
	h.addDamagedObjects(f, names)
}

func (h *Report) addTierCause(n core.NodeID, kind, remedy, format string, args ...any) {
	c := Cause{Node: n, Kind: kind, Text: fmt.Sprintf("node %d: ", n) + fmt.Sprintf(format, args...), remedy: remedy}
	h.Causes = append(h.Causes, c)
	h.addReason(Degraded, kind, 1, "%s", c.Text)
	if !slices.Contains(h.Next, remedy) {
		h.Next = append(h.Next, remedy)
	}
}

func (h *Report) addUnavailableBucket(n core.NodeID, t *NodeTier, f *tierFacts) {
	effect, lag := "", int64(0)
	for _, st := range f.streams {
		if reported := f.tiers[st.ID]; reported != nil && st.Leader == n {
			lag += reported.UploadLagBytes
		}
	}
	if lag > 0 {
		effect = "; upload lag " + english.Bytes(lag)
	}
	if t.DiskFullInMs > 0 {
		effect += "; at the current rate, the disk will be full in about " + lastingMs(t.DiskFullInMs)
	}
	h.addTierCause(n, causeBucketUnavailable, "check the bucket, its endpoint and the credentials with trine doctor",
		"bucket %s unavailable for %s (%s)%s", t.URL, lastingMs(t.FailingMs), t.Error, effect)
}

// addTierProblems describes the first stream with each kind of problem, and counts the others.
func (h *Report) addTierProblems(n core.NodeID, problems []tier.Problem, f *tierFacts) {
	byKind := map[string][]tier.Problem{}
	for _, p := range problems {
		kind := causeUploadsDelayed
		if p.Error != "" {
			kind = causeTierFailing
		} else if p.OpenTransaction != nil {
			kind = causeUploadsBlocked
		} else if p.ThrottledMs > 0 {
			kind = causeWritesThrottled
		}
		byKind[kind] = append(byKind[kind], p)
	}
	subject := func(all []tier.Problem) string {
		first := findLabel(f.streams, all[0].Name)
		if len(all) == 1 {
			return first
		}
		return fmt.Sprintf("%s and %d more", first, len(all)-1)
	}
	if all := byKind[causeTierFailing]; all != nil {
		h.addTierCause(n, causeTierFailing, fmt.Sprintf("see the log of node %d, and check the bucket's permissions with trine doctor", n),
			"tiered storage keeps failing for %s (%s)", subject(all), all[0].Error)
	}
	if all := byKind[causeUploadsBlocked]; all != nil {
		name, remedy := "an open transaction", "find the open transaction with trine transaction list"
		if b := f.transactions[all[0].Stream]; b.ID != "" && b.Offset == *all[0].OpenTransaction {
			name = fmt.Sprintf("transaction %q", b.ID)
			if command := auth.SuggestCommand("transaction abort", b.ID); command != "" {
				remedy = "if the producer will not complete its transaction, run " + command
			}
		}
		h.addTierCause(n, causeUploadsBlocked, remedy, "uploads of %s have been blocked for %s by %s at offset %d",
			subject(all), lastingMs(all[0].UploadDelayMs), name, *all[0].OpenTransaction)
	}
	checkBandwidth := fmt.Sprintf("check the bandwidth from node %d to the bucket, and its --tier-upload-rate", n)
	if all := byKind[causeWritesThrottled]; all != nil {
		h.addTierCause(n, causeWritesThrottled, checkBandwidth+", or raise the local retention",
			"producers of %s have been throttled for %s, because uploads to the bucket cannot keep up with them",
			subject(all), lastingMs(all[0].ThrottledMs))
	}
	if all := byKind[causeUploadsDelayed]; all != nil {
		h.addTierCause(n, causeUploadsDelayed, checkBandwidth, "uploads of %s are overdue by %s", subject(all), lastingMs(all[0].UploadDelayMs))
	}
}

// addUnreadableObjects describes the first object that an available bucket does not deliver, and counts the others.
func (h *Report) addUnreadableObjects(f *tierFacts) {
	var node core.NodeID
	var text string
	seen := map[string]bool{}
	for _, n := range h.Nodes {
		if n.Tier == nil || n.Tier.Error != "" {
			continue
		}
		for _, d := range n.Tier.Unreadable {
			i := slices.IndexFunc(f.streams, func(st *core.Stream) bool { return st.ID == d.Stream })
			if i < 0 {
				continue
			}
			if seen[d.Key] = true; node == 0 {
				node, text = n.Node.Node, fmt.Sprintf("offsets %d to %d of %s cannot be read from the object %s/%s (%s)",
					d.First, d.Last, streamLabel(f.streams[i]), n.Tier.URL, d.Key, withoutKey(d))
			}
		}
	}
	if len(seen) > 1 {
		text += "; " + english.Count(len(seen)-1, "more object", "more objects") + " cannot be read"
	}
	if node != 0 {
		h.addTierCause(node, causeObjectUnreadable, "check the object's storage class and permissions, and the bucket with trine doctor", "%s", text)
	}
}

// withoutKey returns the reason why an object cannot be read, without the request that the store's errors begin with.
func withoutKey(d tier.Damage) string {
	if _, cause, repeatsKey := strings.Cut(d.Reason, d.Key+": "); repeatsKey {
		return cause
	}
	return d.Reason
}

// addDamagedObjects describes the first damaged objects. Several nodes may have found the same one.
func (h *Report) addDamagedObjects(f *tierFacts, most int) {
	seen := map[string]bool{}
	for _, n := range h.Nodes {
		if n.Tier == nil {
			continue
		}
		for _, d := range n.Tier.Damage {
			i := slices.IndexFunc(f.streams, func(st *core.Stream) bool { return st.ID == d.Stream })
			if i < 0 || seen[d.Key] { // a node takes some seconds to forget a deleted stream
				continue
			}
			if seen[d.Key] = true; len(seen) > most {
				continue
			}
			name, object := streamLabel(f.streams[i]), n.Tier.URL+"/"+d.Key
			remedy := "restore " + object + ", or "
			if t := f.tiers[d.Stream]; t == nil || d.First >= t.Released { // below that, no replica reads its disk
				remedy += "make a replica that still has the records the leader with trine stream move, or "
			}
			h.addTierCause(n.Node.Node, causeObjectDamaged, remedy+fmt.Sprintf("delete the records of %s below offset %d", name, d.Last+1),
				"offsets %d to %d of %s are in the damaged object %s (%s)", d.First, d.Last, name, object, withoutKey(d))
		}
	}
	if more := len(seen) - most; more > 0 {
		h.Causes[len(h.Causes)-1].Text += "; " + english.Count(more, "more object is", "more objects are") + " damaged"
		h.Reasons[len(h.Reasons)-1] = Reason{causeObjectDamaged, 1 + more, h.Causes[len(h.Causes)-1].Text}
	}
}

func lastingMs(ms int64) string { return Lasting(time.Duration(ms) * time.Millisecond) }
