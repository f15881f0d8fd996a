package monitor

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// The states of a Transaction.
const (
	TransactionOpen       = "open"
	TransactionCommitting = "committing" // the outcome is final, but not yet written to all partitions
	TransactionAborting   = "aborting"
	TransactionHanging    = "hanging" // open in a partition, but unknown to all coordinators
)

// undecided reports whether a transaction in the given state can still be aborted.
func undecided(state string) bool { return state == TransactionOpen || state == TransactionHanging }

// Transaction is a Kafka transaction that has not completed, or a pending half message of RocketMQ.
type Transaction struct {
	Protocol   sharing.Protocol       `json:"protocol"`
	ID         string                 `json:"id"` // Kafka's transactional ID, or RocketMQ's message ID
	State      string                 `json:"state"`
	Node       core.NodeID            `json:"node"`    // the node that can abort it
	Started    int64                  `json:"started"` // ms since 1970; distinguishes transactions with the same ID
	AgeMs      int64                  `json:"age_ms"`
	TimeoutMs  int64                  `json:"timeout_ms,omitempty"`
	Producer   *Producer              `json:"producer,omitempty"`       // Kafka
	Group      string                 `json:"producer_group,omitempty"` // RocketMQ
	Checks     *int64                 `json:"checks,omitempty"`         // RocketMQ: status checks that reached a producer
	Partitions []TransactionPartition `json:"partitions"`
	Blocks     []GroupRef             `json:"blocks"`
	MayAbort   bool                   `json:"may_abort"` // its state and the user's permissions allow it
}

// GroupRef identifies a consumer group. A transaction in a shared topic can block the groups of any protocol.
type GroupRef struct {
	Protocol sharing.Protocol `json:"protocol"`
	Name     string           `json:"name"`
}

// Producer identifies a Kafka producer.
type Producer struct {
	ID    int64 `json:"id"`
	Epoch int32 `json:"epoch"`
}

// TransactionPartition is a partition that belongs to a transaction.
type TransactionPartition struct {
	Topic       string       `json:"topic"`
	Partition   int          `json:"partition"`
	Broker      string       `json:"broker,omitempty"`
	FirstOffset *core.Offset `json:"first_offset,omitempty"` // nil: the transaction has no records there, or it is unknown
}

// OpenWrite is the uncommitted records of one producer in one partition, as the partition's leader reports them.
type OpenWrite struct {
	Stream    core.StreamID `json:"stream_id"`
	Topic     string        `json:"topic"`
	Partition int           `json:"partition"`
	Producer  Producer      `json:"producer"`
	First     core.Offset   `json:"first"`
	Written   int64         `json:"written"` // timestamp of its last batch
}

// BlockedFetch is a client whose recent read_committed fetch returned nothing because of an open transaction.
type BlockedFetch struct {
	Stream core.StreamID `json:"stream_id"`
	Offset core.Offset   `json:"offset"` // the last stable offset
	Client string        `json:"client"`
	Host   string        `json:"host"`
}

// TransactionReport is what one node knows about one protocol's transactions.
type TransactionReport struct {
	Protocol     sharing.Protocol `json:"protocol"`
	Node         core.NodeID      `json:"node"`
	Transactions []Transaction    `json:"transactions,omitempty"` // that this node coordinates
	Writes       []OpenWrite      `json:"writes,omitempty"`
	Fetches      []BlockedFetch   `json:"fetches,omitempty"`
	Answered     []int32          `json:"answered,omitempty"`     // the coordinators here whose transactions are listed
	Coordinators int              `json:"coordinators,omitempty"` // how many the cluster has
	Truncated    bool             `json:"truncated,omitempty"`
}

// Transactor is a Source that supports transactions.
type Transactor interface {
	Source
	// MayBlock reports whether the cluster can have transactions of this protocol that block consumers.
	MayBlock() bool
	// Transactions returns this node's report. The caller fills in Protocol and Node, also in the transactions.
	Transactions(ctx context.Context) (TransactionReport, error)
	// Abort aborts the transaction with this ID and start time, which this node has reported.
	Abort(ctx context.Context, id string, started int64, hanging bool) error
}

// TransactionPage is a page of transactions, the oldest first.
type TransactionPage struct {
	*Page[Transaction]
	Incomplete bool `json:"incomplete,omitempty"` // some transactions may be missing
}

// TransactionFilter selects open transactions.
type TransactionFilter struct {
	Protocol string `query:"protocol" enum:"kafka,rocketmq"`
	State    string `query:"state"`
	ID       string `query:"id"`
	Name     string `query:"name" empty:"ok" doc:"a part of the ID"`
	Fresh    bool   `query:"fresh" doc:"bypass a cache, whose list can be 5 seconds old"`
	Paging
}

// Transactions returns a page of the matching transactions that the viewer may see.
func (s *Survey) Transactions(ctx context.Context, v *Viewer, q TransactionFilter) (*TransactionPage, error) {
	if q.Fresh {
		s.transactions.Forget()
	}
	l, _, err := s.transactions.Get(ctx)
	if err != nil {
		return nil, err
	}
	blocks := s.blockedGroups(ctx, v)
	var found []Transaction
	total := 0
	for _, t := range l.Items {
		if !v.seesTransaction(&t) {
			continue
		}
		total++
		if differs(q.Protocol, string(t.Protocol)) || differs(q.State, t.State) || differs(q.ID, t.ID) ||
			!strings.Contains(strings.ToLower(t.ID), strings.ToLower(q.Name)) {
			continue
		}
		t.Partitions = slices.DeleteFunc(append([]TransactionPartition{}, t.Partitions...), func(p TransactionPartition) bool {
			return !v.Sees(t.Protocol, "", p.Topic)
		})
		if t.Blocks = []GroupRef{}; t.Producer != nil && mayBlock(t.State, t.AgeMs) {
			t.Blocks = append(t.Blocks, blocks[t.ID]...)
		}
		t.MayAbort = t.Abortable() == nil && v.rules.Decide(v.Principal, t.AbortNeed()).Allowed
		found = append(found, t)
	}
	page := Cut(q.Paging, found, total)
	page.Missing = l.Silent
	return &TransactionPage{page, l.incomplete}, nil
}

// OpenTransactions returns the transactions of one protocol, the oldest first, regardless of any user's permissions.
func (s *Survey) OpenTransactions(ctx context.Context, p sharing.Protocol) ([]Transaction, error) {
	l, _, err := s.transactions.Get(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(l.Items), func(t Transaction) bool { return t.Protocol != p }), nil
}

// differs reports whether a filter is set, and excludes the value.
func differs[T comparable](filter, value T) bool { return filter != *new(T) && filter != value }

// blockedGroups returns the groups that each Kafka transaction blocks, by its ID.
func (s *Survey) blockedGroups(ctx context.Context, v *Viewer) map[string][]GroupRef {
	blocks := map[string][]GroupRef{}
	groups, _ := s.Groups(ctx) // transactions are worth listing without them
	for i := range groups.Items {
		g := &groups.Items[i]
		for _, b := range g.BlockedBy {
			if ref := (GroupRef{g.Protocol, g.Name}); v.SeesGroup(g.Name) && !slices.Contains(blocks[b.ID], ref) {
				blocks[b.ID] = append(blocks[b.ID], ref)
			}
		}
	}
	return blocks
}

// coordinated reports whether the transaction has a transactional ID, to which access rules can refer.
func (t *Transaction) coordinated() bool { return t.Producer != nil && t.State != TransactionHanging }

func (v *Viewer) seesTransaction(t *Transaction) bool {
	if t.coordinated() {
		return v.Monitors() || v.may(auth.Describe, auth.Transaction, "", t.ID)
	}
	return v.Sees(t.Protocol, "", t.Partitions[0].Topic)
}

// AbortNeed returns the permission that aborting the transaction requires. For Kafka it is the same as with Kafka's tools.
func (t *Transaction) AbortNeed() auth.Need {
	if t.coordinated() {
		return auth.Need{Resource: auth.Resource{Type: auth.Transaction, Name: t.ID}, Op: auth.Write}
	}
	return auth.Need{Resource: auth.Resource{Type: auth.Cluster}, Op: auth.Alter}
}

// Abortable returns an error if the transaction's outcome is already decided.
func (t *Transaction) Abortable() error {
	if undecided(t.State) {
		return nil
	}
	return &core.Error{Op: "abort transaction", Name: t.ID, Kind: core.Conflict,
		Detail: "it is already " + t.State + ", and completes as soon as all its partitions are available"}
}

// FindTransaction returns the current state of a transaction that the viewer may see, given its start time.
func (s *Survey) FindTransaction(ctx context.Context, v *Viewer, p sharing.Protocol, id string, started int64) (*Transaction, error) {
	s.transactions.Forget()
	l, _, err := s.transactions.Get(ctx)
	if err != nil {
		return nil, err
	}
	missing := &core.Error{Op: "find transaction", Name: id, Kind: core.NotExist, Detail: "no transaction with this ID is open"}
	if l.incomplete {
		missing.Kind, missing.Detail = core.Unavailable, "not found, but some nodes or coordinators did not respond; retry later"
	}
	for i := range l.Items {
		switch t := &l.Items[i]; {
		case t.Protocol != p || t.ID != id || !v.seesTransaction(t):
		case started == t.Started:
			return t, nil
		default:
			missing.Kind, missing.Detail = core.Conflict, "it has ended, and its producer has started another one"
		}
	}
	return nil, missing
}

// AbortPath is where nodes ask each other to abort a transaction.
const AbortPath = "/api/trine/v1/transaction/abort"

// PlanAbort plans to abort a transaction. The caller must have checked Transaction.AbortNeed.
func (s *Survey) PlanAbort(t *Transaction) (*operation.Op[operation.None], error) {
	if err := t.Abortable(); err != nil {
		return nil, err
	}
	consequence := "Its records will never be delivered to read_committed consumers, and its producer's commit will fail."
	switch {
	case t.Producer == nil:
		consequence = "Its message moves to TRANS_CHECK_MAX_TIME_TOPIC and status checks stop. If its producer commits later, " +
			"the message is still delivered."
	case t.State == TransactionHanging:
		consequence = "Its records will never be delivered to read_committed consumers of this partition."
	}
	c := operation.Change{Action: operation.Delete, Kind: "transaction", Protocol: string(t.Protocol), Name: t.ID, Uncounted: t.Producer != nil}
	c.Text = fmt.Sprintf("Abort %s (%s for %v). %s", c.Object(), t.State, time.Duration(t.AgeMs/1000)*time.Second, consequence)
	op := new(operation.Op[operation.None])
	op.Add(func(ctx context.Context) error { return s.abort(ctx, t) }, c)
	return op, nil
}

// abort aborts a transaction through the node that reported it.
func (s *Survey) abort(ctx context.Context, t *Transaction) error {
	defer s.groups.Forget()
	defer s.transactions.Forget()
	q := url.Values{"protocol": {string(t.Protocol)}, "id": {t.ID}, "started": {strconv.FormatInt(t.Started, 10)}, "state": {t.State}}
	for _, n := range s.core.Cluster().Nodes() {
		if n.Node == t.Node && !n.Self {
			return s.changeThere(ctx, n, "abort transaction", AbortPath+"?"+q.Encode())
		}
	}
	return s.AbortHere(ctx, q)
}

// AbortHere serves AbortPath.
func (s *Survey) AbortHere(ctx context.Context, q url.Values) error {
	started, err := strconv.ParseInt(q.Get("started"), 10, 64)
	for _, from := range s.sources {
		if t, is := from.(Transactor); is && err == nil && string(from.Protocol()) == q.Get("protocol") {
			return t.Abort(ctx, q.Get("id"), started, q.Get("state") == TransactionHanging)
		}
	}
	return &core.Error{Op: "abort transaction", Name: q.Get("id"), Kind: core.Invalid, Err: err}
}
