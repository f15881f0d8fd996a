package interop

import (
	"regexp"

	"trine/internal/core"
	"trine/internal/core/record"
)

// Protocol is the name of a protocol for operators, in documents and in answers: "kafka".
type Protocol string

// Idiom is what the others need to know of one protocol.
type Idiom struct {
	Protocol Protocol
	Product  string // what people call those who speak it: "Kafka"
	Part     string // what they call a part of a topic
	Shared   string // how they see a topic that another protocol shares with them; "": they cannot

	Names   *regexp.Regexp // that its clients may give
	Allowed string         // the same in words
	Own     *regexp.Regexp // of these names, the broker's own

	Streams string // the names of all its streams begin so
	Logs    string // so do those of topics and stream queues, before the topic's name
	Single  bool   // a topic has one log, of its name; otherwise its logs are below its name
	Topics  string // where the document of a topic is, before its name

	VHosts       bool // queues belong to virtual hosts, of which "/" is the default
	Asynchronous bool // most requests have no response, so there are no metrics of requests
	ResetsIdle   bool // a group's offsets can be reset only while it has no members

	// Modes are the replication modes that the console offers for the protocol's queues and topics.
	Modes []Mode

	// ConsumerState lists the streams that consumers write to when they join, subscribe, commit or acknowledge. They may
	// use the reserve of a full disk. An entry is a whole name, or a prefix if it ends with a slash.
	ConsumerState []string

	// AlwaysReplicated lists the internal streams that are created to survive a node failure, regardless of any setting.
	// Status reports them as at risk if they are reconfigured not to. Entries have the same form as in ConsumerState.
	AlwaysReplicated []string

	// Transactions: its clients write in transactions, which end by the topic's name.
	Transactions bool

	// Numbers is the document with the next number for a log, where clients name messages by such
	// numbers; "": they do not.
	Numbers string

	// Object says what a stream is whose name is Streams and rest. nil: part of a topic, NAME/PART.
	Object func(s *core.Stream, rest string) Object

	// Mixed reports whether a topic contains the messages of other topics, and the consumer group that it belongs to,
	// if any. It is nil if the protocol has no such topics.
	Mixed func(topic string) (group string, mixed bool)
	// DeadLetters reports whether an internal topic holds undeliverable messages, which operators may purge. It may be nil.
	DeadLetters func(topic string) bool

	// Place returns what the names of an object's streams begin with, "" where others' do, too. nil: Logs and the
	// topic's name.
	Place   func(o Object) string
	Backup  Backup
	Standby Standby

	// A record stays as its writer sent it. What only this protocol says of a message is the value of one
	// header with this name; "": its messages are records that everybody can read.
	Header string
	// Plain converts r in place to the record that other protocols read, given the value of that header. It appends the
	// new headers to the empty slice headers, and the result may alias the original's bytes. The first said headers are
	// properties of the protocol, and the others are the sender's own. If this protocol's front end did not write the
	// header, Plain returns false and leaves r unchanged.
	Plain func(r *core.Record, header []byte, headers []core.Header) (said int, ok bool)
}

// Mode is a replication mode under the name that a protocol's users know.
type Mode struct {
	Mode  string `json:"mode"` // as in the HTTP API: "majority"
	Title string `json:"title"`
	Help  string `json:"help"`
}

// Object is what a stream is to those who use it: a queue or stream of AMQP's, a part of a topic, or
// what an exchange keeps. Of a stream that is none of these only the name is known.
type Object struct {
	Protocol Protocol
	Kind     string // queue, stream, topic, exchange; "" : the broker's own
	VHost    string // AMQP's
	Name     string // as its clients say it
	Part     string // of a topic: the partition, or the broker and its queue
	Internal bool   // no client made it
}

// Backup is what a protocol says of its streams and documents for backups. What is listed is a whole name, or the
// beginning of names if it ends with a slash.
type Backup struct {
	Local   []string // what means something only to the cluster that has it: streams and documents
	Settled []string // streams that tell which messages are done with: they are read after these
	Content []string // internal streams with clients' messages, which a restore replaces only by force

	// Companions, followed by a topic's name, is a stream without messages that is backed up, renamed and replaced with it.
	Companions string

	// Internal reports whether operators do not choose an object by its name; nil: if the name is the broker's own.
	Internal func(o Object) bool
	// Describes returns the object that a document is about; nil: those below Topics are about topics.
	Describes func(key string) (o Object, ok bool)

	// Rebind makes the document of a binding refer to this cluster's exchanges and streams. exchange receives the
	// key and name of an exchange, and its revision in the other cluster.
	Rebind func(key string, value []byte, exchange func(key, name string, old core.Revision) core.Revision,
		stream func(old core.StreamID) core.StreamID) []byte
	// PlaceBroker adapts the document of a broker to this cluster's nodes, and returns the broker's own node if the
	// other cluster lacked it. keepDefault lets a broker without a mode follow this cluster's default.
	PlaceBroker func(f Fields, name string, policy core.Policy, keepDefault bool, here Placement) core.NodeID

	// DecodeOffset decodes a record of a stream with the offsets of consumer groups. It reports false if the record is
	// not an offset, which depends on the key alone.
	DecodeOffset func(stream string, key, value []byte) (o GroupOffset, ok bool)
	// RenewOffsets adapts a batch of such a stream to this cluster, if the stream is restored as a whole.
	RenewOffsets func(c *record.Coder, batch []byte, now core.Stamp) ([]byte, error)
	// RekeyOffset returns the key of an offset for a renamed topic, unless topic is "", and for renumbered logs.
	// numbers maps the old numbers to the new ones.
	RekeyOffset func(key, topic string, numbers map[string]string) string
}

// GroupOffset is the position of a consumer group in one partition.
type GroupOffset struct {
	Group     string
	Topic     string
	TopicID   string // set instead of Topic for a share group
	Partition int32
	Offset    core.Offset
	Metadata  string
	Deleted   bool // the record deletes the offset
}
