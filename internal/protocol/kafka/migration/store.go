package migration

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
)

// A document's key is statePrefix + LINK/KIND/NAME.
const (
	statePrefix = "cluster/kafka-links/"

	topicKind  = "topic"
	groupKind  = "group"  // NAME is a hash, because a group's name can be 32 KiB long
	aclKind    = "acl"    // NAME is the key of an ACL that the link has created
	pausedKind = "paused" // NAME is empty
)

func stateKey(link, kind, name string) string { return statePrefix + link + "/" + kind + "/" + name }

func groupKey(link, group string) string {
	sum := sha256.Sum256([]byte(group))
	return stateKey(link, groupKind, hex.EncodeToString(sum[:16]))
}

type phase string

const (
	following phase = "following" // records are copied, and writes are forwarded
	holding   phase = "holding"   // a cutover is in progress, and writes wait
	aborting  phase = "aborting"  // a cutover has failed, and its fence must be removed
	moved     phase = "moved"     // the topic was cut over
	stopped   phase = "stopped"   // the source's topic no longer matches the copy
)

// topicState is the document of a topic that a link has created.
type topicState struct {
	Phase    phase         `json:"phase"`
	SourceID []byte        `json:"source_id"` // all zero if the source has no topic IDs
	LocalID  []byte        `json:"local_id"`
	Fence    bool          `json:"fence,omitempty"`   // the link may have created the fencing ACL on the source
	Problem  string        `json:"problem,omitempty"` // why it is stopped
	Ends     []core.Offset `json:"ends,omitempty"`    // of the partitions at the cutover

	link, name string
	revision   core.Revision
}

// active reports whether the topic's records are being copied.
func (t topicState) active() bool {
	return t.Phase == following || t.Phase == holding || t.Phase == aborting
}

// change returns the change that stores t, unless the document has changed since t was read.
func (t topicState) change() core.Change {
	return core.Change{Key: stateKey(t.link, topicKind, t.name), Value: marshal(t), Expect: t.revision}
}

// unchanged returns the condition that the document has not changed since t was read.
func (t topicState) unchanged() core.Change {
	return core.Change{Key: stateKey(t.link, topicKind, t.name), Expect: t.revision, Check: true}
}

// groupState is the document of a group that uses the source, or that has moved.
type groupState struct {
	Name  string `json:"name"`
	Moved bool   `json:"moved,omitempty"`
	Sum   int64  `json:"sum,omitempty"` // of its offsets on the source when it moved

	link string
}

func marshal(v any) []byte {
	b, err := json.Marshal(v)
	core.Assert(err == nil, "failed to encode JSON: %v", err)
	return b
}

// store is this node's view of the documents of all links.
type store struct {
	used atomic.Bool // whether there are any; it keeps the lock off the message path of other clusters

	mu     sync.RWMutex
	keys   map[string]bool
	topics map[string]topicState // by name, since the selections of links do not overlap
	groups map[string]groupState // by key
}

func newStore() *store {
	return &store{keys: map[string]bool{}, topics: map[string]topicState{}, groups: map[string]groupState{}}
}

func (s *store) apply(documents []core.Document) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range documents {
		link, rest, _ := strings.Cut(strings.TrimPrefix(d.Key, statePrefix), "/")
		kind, name, _ := strings.Cut(rest, "/")
		if s.keys[d.Key] = true; d.Value == nil {
			delete(s.keys, d.Key)
		}
		switch kind {
		case topicKind:
			t := topicState{link: link, name: name, revision: d.Revision}
			if json.Unmarshal(d.Value, &t) == nil {
				s.topics[name] = t
			} else if s.topics[name].link == link {
				delete(s.topics, name)
			}
		case groupKind:
			delete(s.groups, d.Key)
			if g := (groupState{link: link}); json.Unmarshal(d.Value, &g) == nil {
				s.groups[d.Key] = g
			}
		}
	}
	s.used.Store(len(s.keys) > 0)
}

func (s *store) topic(name string) (t topicState, ok bool) {
	if !s.used.Load() {
		return t, false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	t, ok = s.topics[name]
	return t, ok
}

func (s *store) group(link, name string) (g groupState, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	g, ok = s.groups[groupKey(link, name)]
	return g, ok
}

func (s *store) paused(link string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.keys[stateKey(link, pausedKind, "")]
}

// topicsOf returns a link's topics in the order of their names. If phases are given, it returns only those topics.
func (s *store) topicsOf(link string, phases ...phase) (all []topicState) {
	s.mu.RLock()
	for _, t := range s.topics {
		if t.link == link && (len(phases) == 0 || slices.Contains(phases, t.Phase)) {
			all = append(all, t)
		}
	}
	s.mu.RUnlock()
	slices.SortFunc(all, func(a, b topicState) int { return strings.Compare(a.name, b.name) })
	return all
}

// unfinished returns a link's topics that have not been cut over.
func (s *store) unfinished(link string) []topicState {
	return s.topicsOf(link, following, holding, aborting, stopped)
}

// groupsOf returns a link's groups in the order of their names.
func (s *store) groupsOf(link string) []groupState {
	s.mu.RLock()
	all := slices.Collect(maps.Values(s.groups))
	s.mu.RUnlock()
	all = slices.DeleteFunc(all, func(g groupState) bool { return g.link != link })
	slices.SortFunc(all, func(a, b groupState) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// waitingGroups returns the names of a link's groups that have not moved.
func (s *store) waitingGroups(link string) (names []string) {
	for _, g := range s.groupsOf(link) {
		if !g.Moved {
			names = append(names, g.Name)
		}
	}
	return names
}

func (s *store) keysWithPrefix(prefix string) (keys []string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for key := range s.keys {
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return keys
}
