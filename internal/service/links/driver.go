package links

import (
	"context"
	"encoding/json"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// Prefix is the prefix of the documents that contain a Link. Backups and standby clusters do not copy them.
const Prefix = "cluster/links/"

// Kind identifies a Driver.
type Kind string

// The kinds of links.
const (
	Standby  Kind = "standby"
	Kafka    Kind = "kafka"
	RabbitMQ Kind = "rabbitmq"
)

// Link is the stored definition of a link. It never changes, except through Driver.Update.
type Link struct {
	Name    string          `json:"name"`
	Kind    Kind            `json:"kind"`
	Created core.Stamp      `json:"created"`
	Config  json.RawMessage `json:"config"` // the driver's own; it can contain credentials, and is never shown

	// The administrator who created the link. Both are empty if another cluster or an earlier release did.
	Creator        string `json:"creator,omitempty"`
	CreatorBackend string `json:"creator_backend,omitempty"`

	Selection Selection     `json:"selection"`
	Revision  core.Revision `json:"-"` // of the document
}

// Spec is the request to create a link, or to replace its addresses and credentials. A driver refuses the fields that
// it does not use.
type Spec struct {
	Kind Kind     `json:"kind,omitempty" enum:"standby,kafka,rabbitmq"`
	From []string `json:"from,omitempty" doc:"URLs of the source, without credentials"`

	User      string `json:"user,omitempty"`
	Password  string `json:"password,omitempty" empty:"ok"`
	Mechanism string `json:"mechanism,omitempty" doc:"the SASL mechanism"`

	CA             string `json:"ca,omitempty" doc:"PEM certificates that sign the source's; the default is the system's"`
	CertFile       string `json:"cert_file,omitempty" doc:"a client certificate in --outbound-tls-dir"`
	KeyFile        string `json:"key_file,omitempty" doc:"its private key"`
	AllowPlaintext bool   `json:"allow_plaintext,omitempty" doc:"required for a source without TLS on another machine"`

	Topics []string `json:"topics,omitempty" doc:"patterns, as in a backup; without topics and queues, everything is copied"`
	Queues []string `json:"queues,omitempty" doc:"patterns, as in a backup"`
	VHost  string   `json:"vhost,omitempty"`

	Management string `json:"management,omitempty" doc:"RabbitMQ: the URL of the management API"`

	Advertise   []string `json:"advertise,omitempty" doc:"standby: the URLs at which the primary reaches this cluster"`
	AdvertiseCA string   `json:"advertise_ca,omitempty" doc:"standby: PEM certificates that sign this cluster's"`
	ServeReads  bool     `json:"serve_reads,omitempty" doc:"standby: accept clients while read-only"`
}

// Driver implements one kind of link. Every node has the same drivers.
type Driver interface {
	// Create validates a spec and logs in to the source. It returns the link's configuration, and changes that are
	// stored together with it.
	Create(ctx context.Context, name string, spec Spec, by auth.Principal) (json.RawMessage, []core.Change, error)
	// Update returns the configuration with the addresses and credentials of spec. The link then restarts.
	Update(ctx context.Context, link Link, spec Spec) (json.RawMessage, error)
	// Start runs a link on this node. It must not block. claim is a condition (core.Change.Check) that holds only
	// while this node may run the link.
	Start(link Link, claim core.Change) Runner
}

// Runner is a link that runs on this node. It is safe for concurrent use.
type Runner interface {
	Status(ctx context.Context) (Status, error)
	// Command runs a command such as "pause" or "cutover", and returns a result that is encoded as JSON. It returns
	// when the command is complete. A command that the kind does not have fails with core.Invalid.
	Command(ctx context.Context, verb string, args json.RawMessage, by auth.Principal) (any, error)
	// Delete prepares the deletion of the link, or refuses it. It returns changes that are stored together with it.
	Delete(ctx context.Context, force bool) ([]core.Change, error)
	// Stop returns when the link has stopped on this node.
	Stop()
}

// Optional interfaces.
type (
	// Describer is a Driver that can describe a link from this node's copy of the cluster metadata, without blocking.
	// The result is shown when the node that runs the link does not respond.
	Describer interface {
		Describe(link Link) Status
	}
	// NodeServer is a Driver that serves Manager.CallNode.
	NodeServer interface {
		ServeNode(ctx context.Context, request []byte) ([]byte, error)
	}
	// Server is a Runner that serves Manager.Send.
	Server interface {
		Serve(ctx context.Context, request []byte) ([]byte, error)
	}
)

// The phases that have the same meaning for every kind of link.
const (
	PhaseUnknown  = "unknown"
	PhaseComplete = "complete" // a migration has nothing left to do, and the link can be deleted
	PhaseUnlinked = "unlinked" // of a peer that responds, but no longer has the link
)

// Status describes a link. It contains no credentials.
type Status struct {
	// The Manager sets these.
	Name string      `json:"name"`
	Kind Kind        `json:"kind"`
	Node core.NodeID `json:"node"` // that runs the link; 0 if none does
	// Stale reports that the node that runs the link did not respond, so that only stored facts are known.
	Stale bool `json:"stale,omitempty"`

	Phase     string   `json:"phase"` // defined by the driver
	Term      int64    `json:"term,omitempty"`
	Peer      []string `json:"peer"` // addresses
	PeerPhase string   `json:"peer_phase,omitempty"`
	PeerTerm  int64    `json:"peer_term,omitempty"` // that belongs to PeerPhase
	Selection []string `json:"selection,omitempty"` // such as "topic orders-*"; empty for everything

	Paused    bool   `json:"paused"`
	Ready     bool   `json:"ready"` // the initial copy is complete
	Connected bool   `json:"connected"`
	Error     string `json:"error,omitempty"`

	ContactAt core.Stamp `json:"contact_at"` // 0 if there has never been any
	LagMs     int64      `json:"lag_ms"`     // the age of the oldest write that may not be copied; -1 if unknown
	Backlog   int64      `json:"backlog"`    // messages that are not copied; -1 if unknown

	Total    int      `json:"total"`              // objects that the link covers
	Problems int      `json:"problems"`           // objects that have a problem; at least those in Objects
	Objects  []Object `json:"objects,omitempty"`  // the most notable first; the Manager limits them
	Warnings []string `json:"warnings,omitempty"` // such as settings that could not be copied
}

// Object is a topic, partition, queue or consumer group of a link.
type Object struct {
	Name    string `json:"name"` // as users know it, such as "kafka topic orders, partition 3"
	State   string `json:"state,omitempty"`
	Backlog int64  `json:"backlog"` // -1 if unknown
	Problem string `json:"problem,omitempty"`
}

// CutoverArgs are the arguments of the command "cutover".
type CutoverArgs struct {
	Topics    []string `json:"topics,omitempty" doc:"patterns; the default is all"`
	DryRun    bool     `json:"dry_run,omitempty" doc:"only check, and list the changes on the source"`
	Consent   bool     `json:"consent,omitempty" doc:"agree to the changes on the source"`
	Force     bool     `json:"force,omitempty" doc:"proceed although clients remain on the source"`
	Abort     bool     `json:"abort,omitempty" doc:"undo an unfinished cutover"`
	TimeoutMs int64    `json:"timeout_ms,omitempty"`

	// Confirmed is CutoverResult.Planned of the dry run that the operator has seen. Unless it is nil, no other topic
	// is cut over.
	Confirmed []string `json:"confirmed,omitzero" empty:"ok" doc:"Kafka: the planned topics of a dry run; no others are taken over"`
}

// CutoverResult is the result of the command "cutover".
type CutoverResult struct {
	Obstacles     []string `json:"obstacles,omitempty"`      // such as clients that remain on the source
	SourceChanges []string `json:"source_changes,omitempty"` // that need consent, or were made
	Completed     []string `json:"completed,omitempty"`      // the topics or queues that were taken over
	Warnings      []string `json:"warnings,omitempty"`

	Planned     []string `json:"planned,omitempty"`     // Kafka: the topics that the cutover covers
	Unconfirmed []string `json:"unconfirmed,omitempty"` // Kafka: the topics that CutoverArgs.Confirmed has excluded
}
