package session

import (
	"hash/fnv"
	"strings"

	"trine/internal/core"
	codec "trine/internal/core/wire"
)

// Partitions is the number of the registry's streams. It is part of the stored format.
const Partitions = 16

// The limits of one partition, which bound the memory of its leader.
const (
	SessionsMax    = 64 << 10
	WillBytesMax   = 64 << 20
	OutboxBytesMax = 64 << 20
)

// NeverExpires is the expiry interval of a session that does not expire.
const NeverExpires = 1<<32 - 1

// Key identifies a session.
type Key string

// KeyOf returns the key of a client's session.
func KeyOf(vhost, clientID string) Key { return Key(vhost + "\x00" + clientID) }

// Split is the inverse of KeyOf.
func (k Key) Split() (vhost, clientID string) {
	i := strings.LastIndexByte(string(k), 0) // a client ID cannot contain NUL
	return string(k[:max(i, 0)]), string(k[i+1:])
}

// Partition returns the stream that has the session.
func (k Key) Partition() int32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(k))
	return int32(h.Sum32() >> 8 % Partitions)
}

// Node is a random number that identifies a node from its first client until it fails or stops. It is never reused.
type Node uint64

// Owner identifies a connection in the cluster. The zero value means none.
type Owner struct {
	Node Node
	Conn uint64
}

func (o *Owner) fields(c *codec.Coder, first codec.Number) {
	codec.Name(c, first, &o.Node)
	codec.Uint(c, first+1, &o.Conn)
}

// State is the part of a session that its connection decides. Each request replaces all of it.
type State struct {
	Expiry   uint32 // seconds that the session outlives its connection
	Durable  bool   // it may have a queue or shared subscriptions, which must be deleted when it ends
	HasQueue bool   // its queue was created, so the session is incomplete without it

	Received []uint64 // IDs of the client's QoS 2 packets for which PUBREL has not arrived; see PacketIDs
	Released []uint32 // IDs of the server's QoS 2 packets for which PUBREC has arrived, but not PUBCOMP
	Sent     []uint64 // unacknowledged deliveries, as the offset times 4 plus the QoS or MaybeSent

	// SentComplete is set if Sent lists every unacknowledged delivery. Connect returns it, and then clears it.
	SentComplete bool

	// The connection may send the messages from the first offset up to the second, excluded, with QoS 2 before it has
	// added them to Sent.
	ReservedFrom, ReservedTo uint64

	Refused []Refusal
	Replay  *Replay     // or nil
	Repeats []Rejection // without Queues: the IDs that the repetitions of refused messages keep, until PUBREL

	// ExpiryChosen is set if Expiry comes from the client or from a setting. Otherwise, it may be formerExpiryMax.
	ExpiryChosen bool
	Removed      []RemovedSubscription
}

// formerExpiryMax is the default limit that releases before 0.14.0 have applied to State.Expiry.
const formerExpiryMax = 24 * 60 * 60

// RemovedSubscription is a subscription that the client has removed while the session's queue may have had messages for it.
type RemovedSubscription struct {
	Filter      string
	Options     uint8       // as in a SUBSCRIBE packet
	ID          uint32      // the Subscription Identifier, or 0
	ImportedKey string      // its binding key, if it was imported
	End         core.Offset // its messages are below this offset
}

func (r *RemovedSubscription) fields(c *codec.Coder) {
	c.Text(1, &r.Filter)
	codec.Uint(c, 2, &r.Options)
	codec.Uint(c, 3, &r.ID)
	c.Text(4, &r.ImportedKey)
	codec.Int(c, 5, &r.End)
}

// MaybeSent replaces the QoS in State.Sent for an offset that a failed connection had reserved.
const MaybeSent = 3

// Refusal lists QoS 2 packets of the client that a full queue has rejected. Other queues may have their messages.
type Refusal struct {
	Queue   string   // the name of its stream; empty if that is not recorded
	Packets []uint64 // see PacketIDs
}

func (r *Refusal) fields(c *codec.Coder) {
	c.Text(1, &r.Queue)
	codec.Uints(c, 2, &r.Packets)
}

// Replay is the progress of retained messages that are sent for new subscriptions without the session's queue.
type Replay struct {
	Filters []uint64 // hashes; the other fields refer to the first one
	Next    uint64   // the offset in the store of retained messages that follows Page
	Page    []uint64 // the messages that may have been sent, as their version times 4 plus the QoS; 0 if acknowledged
}

// restart forgets the versions of the retained messages, which a restore has changed. r may be nil.
func (r *Replay) restart() {
	if r == nil {
		return
	}
	r.Next = 0
	for i := range r.Page {
		r.Page[i] &= 3 // its packet ID must still be released
	}
}

func (r *Replay) fields(c *codec.Coder) {
	codec.Uints(c, 1, &r.Filters)
	codec.Uint(c, 2, &r.Next)
	codec.Uints(c, 3, &r.Page)
}

func (s *State) fields(c *codec.Coder, first codec.Number) {
	codec.Uint(c, first, &s.Expiry)
	c.Flag(first+1, &s.Durable)
	c.Flag(first+2, &s.HasQueue)
	codec.Uints(c, first+3, &s.Received)
	codec.Uints(c, first+4, &s.Released)
	codec.Uints(c, first+5, &s.Sent)
	c.Flag(first+6, &s.SentComplete)
	codec.Uint(c, first+7, &s.ReservedFrom)
	codec.Uint(c, first+8, &s.ReservedTo)
	codec.List(c, first+9, &s.Refused, (*Refusal).fields)
	codec.Value(c, first+10, &s.Replay, (*Replay).fields)
	codec.List(c, first+11, &s.Repeats, (*Rejection).fields)
	c.Flag(first+12, &s.ExpiryChosen)
	codec.List(c, first+13, &s.Removed, (*RemovedSubscription).fields)
}

// Message is a will, or a message in an outbox.
type Message struct {
	ID     uint64 // random
	Packet []byte // the encoded message; empty for a will that was canceled by a restore
	Will   bool
	Delay  uint32 // of a will, in seconds
	User   string // the local user who has set a will; empty for a token
	Topic  string // of a will, for operators

	NoLocal bool // the session may have a subscription that must not receive it

	Owner    Owner  // the connection that publishes a QoS 2 message; the registry sets it
	PacketID uint16 // of a QoS 2 message; 0 in records of earlier releases
	Repeats  uint64 // the ID of a refused message that this one repeats, or 0; subscribers see that ID

	Before   int64    // see Progress; it is stored only there
	Released bool     // likewise
	Queues   []string // see Progress

	// Backend and BackendUser identify the user who has set a will, if that is not a local user.
	Backend, BackendUser string
	// UserID is the auth.Ref.ID of User. It is also empty if an earlier release has stored the will.
	UserID string
}

// Routed reports whether the message is retained and routed, and only some queues still lack it.
func (m *Message) Routed() bool { return len(m.Queues) > 0 }

// Refusable reports whether the client may still send the message's packet again, and can then be told of a refusal.
func (m *Message) Refusable() bool { return m.PacketID != 0 && !m.Released }

// Progress returns the message's current progress.
func (m *Message) Progress() Progress {
	return Progress{ID: m.ID, Before: m.Before, Queues: m.Queues, Released: m.Released}
}

func (m *Message) fields(c *codec.Coder) {
	codec.Name(c, 1, &m.ID)
	c.Bytes(2, &m.Packet)
	c.Flag(3, &m.Will)
	codec.Uint(c, 4, &m.Delay)
	c.Text(5, &m.User)
	c.Text(6, &m.Topic)
	c.Flag(7, &m.NoLocal)
	m.Owner.fields(c, 8)
	c.Texts(10, &m.Queues)
	codec.Uint(c, 11, &m.PacketID)
	codec.Name(c, 12, &m.Repeats)
	c.Text(20, &m.Backend)
	c.Text(21, &m.BackendUser)
	c.Text(22, &m.UserID)
}

// Progress is how far a message in an outbox has come.
type Progress struct {
	ID     uint64
	Before int64    // it replaces only a retained message with a lower version; 0 until that is known
	Queues []string // the streams of the queues that have not stored it; empty until it is routed

	// Released is set by the registry once the message's packet ID may belong to another message.
	Released bool
	// Refused is never stored. In Unfinished, it reports that the message is finished, and that Queues have rejected it.
	// Without Queues, it was rejected before it was routed.
	Refused bool
}

func (p *Progress) fields(c *codec.Coder) {
	codec.Name(c, 1, &p.ID)
	codec.Int(c, 2, &p.Before)
	c.Texts(3, &p.Queues)
	c.Flag(4, &p.Released)
}

// Delivered lists QoS 2 messages that the client has received, by their IDs.
type Delivered struct {
	IDs   []uint64
	Stamp core.Stamp // when the last one was enqueued
	Added core.Stamp // when the registry has stored them
}

func (d *Delivered) fields(c *codec.Coder) {
	codec.Uints(c, 1, &d.IDs)
	codec.Int(c, 2, &d.Stamp)
	codec.Int(c, 3, &d.Added)
}

// A session remembers the IDs of delivered messages until DeliveredMax later ones were delivered, or one that was
// both enqueued and delivered DeliveredAge later. An idle session forgets them once its queue was found empty twice, each
// time after DeliveredAge.
const (
	DeliveredMax            = 32 << 10
	DeliveredAge core.Stamp = 5 * 60 * 1000
)

// Op is the kind of a Request.
type Op uint8

// The operations. Each of them can be repeated without harm.
const (
	Connect    Op = 1 + iota // make Owner the session's connection
	Update                   // store the connection's changes
	Disconnect               // the same, and then the session has no connection
	Delete                   // end the session
	List                     // describe sessions
	Count                    // count sessions
	Inspect                  // report Answer.Outbox and Answer.Rejected
)

// Request is a question for a Machine.
type Request struct {
	Op    Op
	Key   Key // for List: the sessions after this key
	Owner Owner
	State State

	// For Connect and Delete.
	Replace    Owner // the previous connection, which was asked to close
	CleanStart bool
	Impatient  bool // do not wait until the outbox is routed
	User       string
	Will       *Message

	// For Update and Disconnect.
	Outbox      []Message  // QoS 2 messages that the connection is about to publish
	Published   []uint64   // IDs of those that it has published
	Progress    []Progress // of those that wait for an unavailable queue
	Delivered   *Delivered
	DiscardWill bool
	KeepState   bool // the connection has not learned the result of its Connect, so State is not valid
	Merged      bool // State includes Answer.Rejected

	Prefix string // for List: only keys that start with it
	Limit  int    // for List
}

// Fields encodes or decodes r.
func (r *Request) Fields(c *codec.Coder) {
	codec.Uint(c, 1, &r.Op)
	c.Text(2, (*string)(&r.Key))
	r.Owner.fields(c, 3)
	r.Replace.fields(c, 5)
	c.Flag(7, &r.CleanStart)
	c.Flag(8, &r.Impatient)
	c.Text(9, &r.User)
	codec.Value(c, 10, &r.Will, (*Message).fields)
	codec.List(c, 11, &r.Outbox, (*Message).fields)
	codec.Uints(c, 12, &r.Published)
	codec.Value(c, 13, &r.Delivered, (*Delivered).fields)
	c.Flag(14, &r.DiscardWill)
	c.Flag(15, &r.KeepState)
	c.Text(16, &r.Prefix)
	codec.Int(c, 17, &r.Limit)
	codec.List(c, 18, &r.Progress, (*Progress).fields)
	c.Flag(19, &r.Merged)
	r.State.fields(c, 20)
}

// Code is the result of a Request.
type Code uint8

// The results.
const (
	OK     Code = iota
	Wait        // the session's last connection is still being cleaned up; ask again
	InUse       // Answer.Owner has the session; close that connection, and ask again with Replace
	Fenced      // the connection does not own the session
	Full        // the partition has reached a limit
)

// OutboxState describes the messages that earlier connections have left in a session's outbox.
type OutboxState uint8

// The states, in descending order of progress.
const (
	OutboxDone     OutboxState = iota // at most wills are left, which wait for unavailable queues
	OutboxWaiting                     // QoS 2 messages wait for unavailable queues
	OutboxUnrouted                    // a message has yet to be retained and routed
)

// Answer is the reply to a Request.
type Answer struct {
	Code  Code
	Owner Owner
	User  string // of Owner

	// For Connect.
	Present   bool
	State     State
	Delivered []uint64    // oldest first
	Outbox    OutboxState // also for Inspect
	Rejected  []Rejection // likewise; complete if Outbox is OutboxDone

	Sessions         []Info // for List, sorted by key
	Total, Connected int    // for Count
}

// Fields encodes or decodes a.
func (a *Answer) Fields(c *codec.Coder) {
	codec.Uint(c, 1, &a.Code)
	a.Owner.fields(c, 2)
	c.Flag(4, &a.Present)
	codec.Uints(c, 5, &a.Delivered)
	codec.List(c, 6, &a.Sessions, (*Info).fields)
	codec.Int(c, 7, &a.Total)
	codec.Int(c, 8, &a.Connected)
	codec.Uint(c, 9, &a.Outbox)
	codec.List(c, 10, &a.Rejected, (*Rejection).fields)
	c.Text(15, &a.User)
	a.State.fields(c, 20)
}

// Info describes a session.
type Info struct {
	Key       Key
	User      string
	Owner     Owner
	Since     core.Stamp // when it was connected or disconnected
	Expiry    uint32
	WillTopic string // cut to infoTextMax
}

func (i *Info) fields(c *codec.Coder) {
	c.Text(1, (*string)(&i.Key))
	c.Text(2, &i.User)
	i.Owner.fields(c, 3)
	codec.Int(c, 5, &i.Since)
	codec.Uint(c, 6, &i.Expiry)
	c.Text(7, &i.WillTopic)
}

// Revoke is an event with an empty key. It ends all sessions of a virtual host, and cancels their wills.
type Revoke struct{ VHost string }

// The questions that a Machine asks its host. The answer is an error, which is nil for success.
type (
	// AwaitFailure is answered when a node has failed or stopped.
	AwaitFailure struct{ Node Node }
	// Publish is answered when the messages are stored in their queues. It may instead be answered earlier with
	// Unfinished, and is then repeated for those messages.
	Publish struct {
		Key      Key
		Messages []Message
	}
	// Discard is answered when a session's queue and shared subscriptions are deleted.
	Discard struct{ Key Key }
	// CheckEmpty fails unless a session's queue has no messages.
	CheckEmpty struct{ Key Key }
)

// Unfinished is an answer to Publish. It lists the messages that must stay in the outbox or were refused, in their order.
type Unfinished []Progress
