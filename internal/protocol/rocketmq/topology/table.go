package topology

import (
	"encoding/json"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/replicas"
	"trine/internal/protocol/rocketmq/wire"
)

// The names of what stands in the catalog.
const (
	Prefix      = "rocket/" // of all
	topicPrefix = "rocket/topic/"
	groupPrefix = "rocket/group/"
	numbersKey  = "rocket/numbers"
)

// Declares says whether a document of this name declares a topic or a group.
func Declares(key string) bool {
	return strings.HasPrefix(key, topicPrefix) || strings.HasPrefix(key, groupPrefix) || key == replicas.Key
}

// AddressName is under what a node registers this front end's address:
// core.NodeInfo.Addresses.
const AddressName = "rocket"

// TopicDoc is a topic as its document has it.
type TopicDoc struct {
	Parts      []PartDoc         `json:"parts"`
	Order      bool              `json:"order,omitempty"`
	FilterType string            `json:"filterType,omitempty"`
	SysFlag    int               `json:"sysFlag,omitempty"`
	Attributes map[string]string `json:"attributes,omitempty"`

	// RemoteHistory is set from when tiered storage is enabled until its history is deleted.
	RemoteHistory bool `json:"remoteHistory,omitempty"`
}

// PartDoc is what one group holds of a topic.
type PartDoc struct {
	Group   string   `json:"group"`
	Read    int      `json:"read"`
	Write   int      `json:"write"`
	Perm    int      `json:"perm"`
	Numbers []uint32 `json:"numbers"` // of its queues, by their ids
}

// Part gives what a group holds of the topic, nil where it holds nothing.
func (d *TopicDoc) Part(group string) *PartDoc {
	for i := range d.Parts {
		if d.Parts[i].Group == group {
			return &d.Parts[i]
		}
	}
	return nil
}

// GroupDoc is a group as its document has it.
type GroupDoc struct {
	GroupConf
	Index int  `json:"index"`           // of its port
	Wiped bool `json:"wiped,omitempty"` // routes list it as read-only, until its master restarts
	// Inherits is set in a document without a mode that only places the broker. Its other settings are the node's defaults.
	Inherits bool `json:"inherits,omitempty"`

	Configured Configured `json:"configured,omitzero"` // with which its node last started
}

// Topic, Part and Queue are the same at hand. They are immutable but for what
// they point to, and a changed document makes new ones.
type Topic struct {
	Name   string
	Doc    TopicDoc
	rev    core.Revision
	Parts  []*Part
	Shared *sharing.View // nil: it is RocketMQ's own
}

// Part is what one group holds of a topic, with the queues at hand.
type Part struct {
	PartDoc
	Queues []*Queue
}

// Queue is one message queue.
type Queue struct {
	Topic      string
	TopicBytes []byte
	Group      string
	ID         int
	Number     uint32
	Name       string
	Shared     bool                        // another protocol's
	Stream     atomic.Pointer[core.Stream] // nil until it is known here
}

// MessageType returns which messages the topic takes, "" where it does not say.
func (t *Topic) MessageType() string { return strings.ToUpper(t.Doc.Attributes["message.type"]) }

// Part gives what a group holds of the topic, nil where it holds nothing.
func (t *Topic) Part(group string) *Part {
	for _, p := range t.Parts {
		if p.Group == group {
			return p
		}
	}
	return nil
}

func streamName(topic, group string, id int) string {
	return Prefix + topic + "/" + group + "/" + strconv.Itoa(id)
}

// Group is one broker name at hand.
type Group struct {
	Name string
	GroupDoc
	Home     core.NodeID // of a node's own group; 0: of none
	Settings *Settings

	HasDefaultMode bool // its mode follows the cluster's default number of replicas
}

// HomeGroup gives the name of a node's own group.
func HomeGroup(n core.NodeID) string { return "broker-" + strconv.Itoa(int(n)) }

// View is what is declared, as this node knows it: topics with their queues, and
// broker groups. Safe for any goroutine; it calls nobody under its lock.
type View struct {
	HasBucket bool          // topics may enable tiered storage; set it before the first change
	Shares    *sharing.Book // all shared topics; set it before the first change

	core     front.Core
	defaults GroupConf
	plain    *Settings // of groups that were told none

	mu        sync.RWMutex
	topics    map[string]*Topic
	toShared  map[string]bool   // the names of those that SharedGroup has queues of
	parts     map[string]int    // by group: of how many topics it has queues
	queues    map[string]*Queue // by their streams' names
	numbers   map[uint32]*Queue
	streams   map[string]*core.Stream
	groupDocs map[string]*GroupDoc
	settings  map[string]*Settings // by group
	changes   []*Change            // of topics: the first is on its way

	queueChanges    uint64
	defaultReplicas int
	safeDefaults    bool

	groups atomic.Pointer[map[string]*Group] // as Group gave them, since one changed last; never written
}

// NewView makes a view of nothing. defaults is for nodes' own groups without a
// document, and size is how large a message may be: see DefaultSettings.
func NewView(c front.Core, defaults GroupConf, size int) *View {
	return &View{core: c, defaults: defaults, plain: DefaultSettings(size), settings: map[string]*Settings{}, topics: map[string]*Topic{}, toShared: map[string]bool{}, parts: map[string]int{}, queues: map[string]*Queue{},
		numbers: map[uint32]*Queue{}, streams: map[string]*core.Stream{},
		groupDocs: map[string]*GroupDoc{}}
}

// StreamChanged takes a change of a stream.
func (v *View) StreamChanged(s *core.Stream, gone bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	held := v.streams[s.Name]
	if gone && held != nil && held.ID != s.ID {
		return // an older stream of the name: the newer one stays
	}
	now := s
	if gone {
		now = nil
		delete(v.streams, s.Name)
	} else {
		v.streams[s.Name] = s
	}
	if q := v.queues[s.Name]; q != nil {
		q.Stream.Store(now)
	}
}

// DocumentsChanged takes what of changed documents is of topics and groups.
func (v *View) DocumentsChanged(ds []core.Document) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for i := range ds {
		d := &ds[i]
		if name, ok := strings.CutPrefix(d.Key, topicPrefix); ok {
			v.topicChanged(name, d)
		} else if name, ok := strings.CutPrefix(d.Key, groupPrefix); ok {
			v.groupChanged(name, d)
		} else if name, ok := strings.CutPrefix(d.Key, settingsPrefix); ok {
			v.settingsChanged(name, d)
		} else if d.Key == replicas.Key {
			v.defaultReplicas = replicas.Decode(*d)
			v.groups.Store(nil)
		}
	}
}

func (v *View) groupChanged(name string, d *core.Document) {
	v.groups.Store(nil)
	if d.Value == nil {
		delete(v.groupDocs, name)
		return
	}
	if g, err := decodeGroup(d.Value); err == nil {
		v.groupDocs[name] = &g
	}
}

func decodeGroup(value []byte) (d GroupDoc, err error) {
	err = json.Unmarshal(value, &d)
	if d.Configured.Flush == FlushAsync && !d.Flush { // releases before 0.14.0 do not store AsyncFlush
		d.AsyncFlush = true
	}
	return d, err
}

// VersionChanged applies the defaults of a cluster version.
func (v *View) VersionChanged(version int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.safeDefaults = version >= core.SafeDefaultsVersion
	v.groups.Store(nil)
}

func (v *View) topicChanged(name string, d *core.Document) {
	old := v.topics[name]
	if d.Value == nil && old != nil && old.Shared != nil {
		return // who shared it made sure that there is no other
	}
	if d.Value == nil {
		v.dropTopic(old)
		v.putTopicLocked(name, nil)
		return
	}
	t := &Topic{Name: name, rev: d.Revision}
	if json.Unmarshal(d.Value, &t.Doc) != nil {
		return
	}
	nameBytes := []byte(name)
	for _, pd := range t.Doc.Parts {
		p := &Part{PartDoc: pd}
		for id, number := range pd.Numbers {
			sn := streamName(name, pd.Group, id)
			q := v.queues[sn]
			if q == nil || q.Number != number {
				q = &Queue{Topic: name, TopicBytes: nameBytes, Group: pd.Group, ID: id,
					Number: number, Name: sn}
				q.Stream.Store(v.streams[sn])
			}
			v.queues[sn], v.numbers[number] = q, q
			p.Queues = append(p.Queues, q)
		}
		t.Parts = append(t.Parts, p)
	}
	v.dropTopicBut(old, t)
	v.putTopicLocked(name, t)
}

// putTopicLocked puts a topic in place of what has its name; nil: there is none.
func (v *View) putTopicLocked(name string, t *Topic) {
	old := v.topics[name]
	if old != nil && t != nil && !t.SameQueues(old) {
		v.queueChanges++
	}
	v.countParts(old, -1)
	v.countParts(t, 1)
	delete(v.topics, name)
	delete(v.toShared, name)
	if t == nil {
		return
	}
	v.topics[name] = t
	if t.Part(SharedGroup) != nil {
		v.toShared[name] = true
	}
}

func (v *View) countParts(t *Topic, by int) {
	if t == nil {
		return
	}
	for _, p := range t.Parts {
		if v.parts[p.Group] += by; v.parts[p.Group] == 0 {
			delete(v.parts, p.Group)
		}
	}
}

func (v *View) dropTopic(t *Topic) { v.dropTopicBut(t, nil) }

// dropTopicBut forgets the queues of t that kept does not have.
func (v *View) dropTopicBut(t, kept *Topic) {
	if t == nil {
		return
	}
	for _, p := range t.Parts {
		for _, q := range p.Queues {
			if kept != nil && kept.Part(p.Group) != nil && q.ID < len(kept.Part(p.Group).Queues) {
				continue
			}
			delete(v.queues, q.Name)
			delete(v.numbers, q.Number)
		}
	}
}

// Topic gives a topic, nil where this node knows of none.
func (v *View) Topic(name []byte) *Topic {
	v.mu.RLock()
	t := v.topics[string(name)]
	v.mu.RUnlock()
	return t
}

// Queue gives the queue of a number, nil where this node knows of none.
func (v *View) Queue(number uint32) *Queue {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.numbers[number]
}

// Topics gives all topics, in order.
func (v *View) Topics() []string {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return slices.Sorted(maps.Keys(v.topics))
}

// Groups gives all broker groups, in order of their names: one for every node
// that serves this protocol, those with a document, and those of removed nodes that have queues.
func (v *View) Groups() []*Group {
	var gs []*Group
	seen := map[string]bool{}
	nodes := v.core.Cluster().Nodes()
	v.mu.RLock()
	defer v.mu.RUnlock()
	for _, n := range nodes {
		if _, ok := n.Addresses[AddressName]; ok {
			g := v.groupLocked(HomeGroup(n.Node))
			gs = append(gs, g)
			seen[g.Name] = true
		}
	}
	for name, d := range v.groupDocs {
		// Releases before 0.13.0 stored a document if wipeWritePerm named an unknown broker.
		g := v.groupLocked(name)
		_, hasQueues := v.parts[name]
		stray := d.Wiped && len(d.Nodes) == 0 && !hasQueues && g.Home == 0 && !g.Elects()
		if !seen[name] && name != SharedGroup && !stray {
			gs = append(gs, g)
		}
	}
	for name := range v.parts {
		if _, documented := v.groupDocs[name]; seen[name] || documented || name == SharedGroup {
			continue
		}
		if g := v.groupLocked(name); g.Home != 0 {
			gs = append(gs, g)
		}
	}
	if len(v.toShared) > 0 {
		gs = append(gs, v.groupLocked(SharedGroup))
	}
	sort.Slice(gs, func(i, j int) bool { return gs[i].Name < gs[j].Name })
	return gs
}

// HasGroup reports whether Groups returns a group with the name.
func (v *View) HasGroup(name string) bool {
	return slices.ContainsFunc(v.Groups(), func(g *Group) bool { return g.Name == name })
}

// IsBrokerTopic reports whether a name stands for the topic with one queue that every broker has for tools.
func (v *View) IsBrokerTopic(name string) bool { return name != SharedGroup && v.HasGroup(name) }

// Group gives a broker group: of any name, whether a document has it or not. It is everybody's,
// and must not be written.
func (v *View) Group(name string) *Group {
	if known := v.groups.Load(); known != nil && (*known)[name] != nil {
		return (*known)[name]
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	g, all := v.groupLocked(name), map[string]*Group{}
	if known := v.groups.Load(); known != nil && len(*known) < groupsKnown {
		maps.Copy(all, *known)
	}
	all[name] = g
	v.groups.Store(&all)
	return g
}

// GroupOf is Group for a name as a request has it: it makes no memory for one that is known.
func (v *View) GroupOf(name []byte) *Group {
	if known := v.groups.Load(); known != nil {
		if g := (*known)[string(name)]; g != nil {
			return g
		}
	}
	return v.Group(string(name))
}

// groupsKnown bounds how many groups are kept: clients may ask for any name.
const groupsKnown = 1000

// groupLocked gives a group as its document has it, else as a node's own.
func (v *View) groupLocked(name string) *Group {
	g := &Group{Name: name, Settings: v.plain}
	if s := v.settings[name]; s != nil {
		g.Settings = s
	}
	if n, ok := strings.CutPrefix(name, "broker-"); ok {
		if id, err := strconv.ParseInt(n, 10, 32); err == nil && id > 0 &&
			HomeGroup(core.NodeID(id)) == name {
			g.Home = core.NodeID(id)
		}
	}
	if d := v.groupDocs[name]; d != nil {
		g.GroupDoc = *d
		if d.Inherits && d.Mode == "" {
			g.GroupConf = v.defaults
			g.Mode, g.Nodes = "", d.Nodes
			if d.Flush || d.AsyncFlush {
				g.SetFlush(d.Flush)
			}
		}
	} else if name == SharedGroup {
		g.Mode = ModeDLedger
	} else {
		g.GroupConf = v.defaults
		g.Mode = ""
	}
	if g.Mode == "" {
		g.Mode, g.HasDefaultMode = defaultMode(v.defaultReplicas, v.defaults.Mode), true
	}
	g.safeDefaults = v.safeDefaults
	return g
}

// Perm gives what clients may do with a group: wire.PermRead and PermWrite.
func (g *Group) Perm() int {
	if g.Wiped {
		return wire.PermRead
	}
	return wire.PermRead | wire.PermWrite
}
