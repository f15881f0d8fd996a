package quota

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
)

// Prefix is where the documents of quotas stand.
const Prefix = "kafka/quota/"

const documentVersion = 1

// Kind is what is measured.
type Kind string

// The kinds.
const (
	Produced Kind = "producer_byte_rate"
	Fetched  Kind = "consumer_byte_rate"
	Busy     Kind = "request_percentage" // of one processor
	Mutated  Kind = "controller_mutation_rate"
	Created  Kind = "connection_creation_rate" // of an address
)

// Kinds lists the quotas that can be set.
var Kinds = []Kind{Produced, Fetched, Busy, Mutated, Created}

// The types of an entity's parts.
const (
	userType   = "user"
	clientType = "client-id"
	ipType     = "ip"
)

// part is one part of an entity: a user, a client id, or an address. A nil Name is the
// default: all who have no quota of their own.
type part struct {
	Type string  `json:"type"`
	Name *string `json:"name"`
}

// document is one entity's quotas.
type document struct {
	V      int                `json:"v"`
	Entity []part             `json:"entity"` // in order of their types
	Values map[string]float64 `json:"values"`

	revision core.Revision
}

// keyOf names an entity, whose parts are in order.
func keyOf(entity []part) string {
	var b strings.Builder
	for i, p := range entity {
		if i > 0 {
			b.WriteByte('&')
		}
		b.WriteString(p.Type + "=")
		if p.Name == nil {
			b.WriteByte('*') // which is escaped in names
		} else {
			b.WriteString(url.QueryEscape(*p.Name))
		}
	}
	return b.String()
}

// Book is the quotas that this node knows, and what its clients have used.
type Book struct {
	some atomic.Bool // there are quotas

	mu     sync.Mutex // guards what follows
	known  map[string]*document
	meters map[account]*meter
	swept  core.Time
}

// Some says whether there are any quotas.
func (b *Book) Some() bool { return b.some.Load() }

// Documents takes in changes of documents below Prefix. What cannot be read limits
// nobody; the errors say what it is.
func (b *Book) Documents(ds []core.Document) (errs []error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.known == nil {
		b.known = map[string]*document{}
	}
	for _, d := range ds {
		key := strings.TrimPrefix(d.Key, Prefix)
		delete(b.known, key)
		if d.Value == nil {
			continue
		}
		doc := &document{revision: d.Revision}
		if err := json.Unmarshal(d.Value, doc); err != nil || doc.V != documentVersion {
			errs = append(errs, &core.Error{Op: "read quota", Name: key, Kind: core.Invalid,
				Detail: fmt.Sprintf("cannot decode document (format version %d)", doc.V), Err: err})
			continue
		}
		b.known[key] = doc
	}
	b.some.Store(len(b.known) > 0)
	return errs
}

// snapshot gives all quotas in order of their entities.
func (b *Book) snapshot() (all []*document) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(b.known)) {
		all = append(all, b.known[key])
	}
	return all
}

// account is whose use is added up: of a user, a client id or both.
type account struct {
	kind         Kind
	user, client string
}

// limit finds the quota that holds for a client, the most particular one, and the
// account on which its use goes. Lock held.
func (b *Book) limit(kind Kind, user, client string) (float64, account, bool) {
	u, c := &user, &client
	for _, l := range [...]struct {
		entity []part
		to     account
	}{
		{[]part{{clientType, c}, {userType, u}}, account{kind, user, client}},
		{[]part{{clientType, nil}, {userType, u}}, account{kind, user, client}},
		{[]part{{userType, u}}, account{kind, user, ""}},
		{[]part{{clientType, c}, {userType, nil}}, account{kind, user, client}},
		{[]part{{clientType, nil}, {userType, nil}}, account{kind, user, client}},
		{[]part{{userType, nil}}, account{kind, user, ""}},
		{[]part{{clientType, c}}, account{kind, "", client}},
		{[]part{{clientType, nil}}, account{kind, "", client}},
	} {
		if d := b.known[keyOf(l.entity)]; d != nil {
			if v, ok := d.Values[string(kind)]; ok {
				return v, l.to, true
			}
		}
	}
	return 0, account{}, false
}

// Use adds to what a client has used, and gives how long it must wait for that.
func (b *Book) Use(now core.Time, kind Kind, user, client string, amount float64) core.Time {
	if !b.Some() {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	most, to, is := b.limit(kind, user, client)
	if !is {
		return 0
	}
	wait := b.meter(now, to).use(now, amount, most)
	if kind == Busy {
		wait = min(wait, core.Second)
	}
	return wait
}

// metersMax bounds the accounts that are kept apart; above it, all others share one.
const metersMax = 100_000

// meterLifetime is how long an unused meter is kept, as in Kafka.
const meterLifetime = 60 * core.Minute

// meter gives an account's meter. Lock held.
func (b *Book) meter(now core.Time, to account) *meter {
	if m := b.meters[to]; m != nil {
		return m
	}
	if len(b.meters) > metersMax/2 && now-b.swept > core.Second {
		b.swept = now
		maps.DeleteFunc(b.meters, func(_ account, m *meter) bool { return m.idle(now) })
	} else if now-b.swept > core.Minute {
		b.swept = now
		maps.DeleteFunc(b.meters, func(_ account, m *meter) bool { return now-core.Time(m.second)*core.Second > meterLifetime })
	}
	if len(b.meters) >= metersMax {
		to = account{kind: to.kind}
		if m := b.meters[to]; m != nil {
			return m
		}
	}
	if b.meters == nil {
		b.meters = map[account]*meter{}
	}
	to.user, to.client = strings.Clone(to.user), strings.Clone(to.client) // they lie in a frame
	m := &meter{}
	b.meters[to] = m
	return m
}

// samples is over how many seconds use is added up, the present one among them.
const samples = 11

// meter adds up what was used, second by second.
type meter struct {
	second int64 // of the last use
	used   [samples]float64

	drawn core.Time // what is counted by draw: when it was last, and what is left
	left  float64
}

// use adds an amount and gives how long it takes until the rate is at most most again.
func (m *meter) use(now core.Time, amount, most float64) core.Time {
	second := int64(now / core.Second)
	for s := max(m.second+1, second-samples+1); s <= second; s++ {
		m.used[s%samples] = 0
	}
	m.second = max(m.second, second)
	m.used[m.second%samples] += amount
	sum := 0.0
	for _, u := range m.used {
		sum += u
	}
	window := (samples-1)*core.Second + now%core.Second
	rate := sum / (float64(window) / float64(core.Second))
	if rate <= most {
		return 0
	}
	return core.Time(min((rate-most)/most*float64(window), float64(waitMax)))
}

// waitMax bounds how long a client is not listened to.
const waitMax = 3600 * core.Second

func (m *meter) idle(now core.Time) bool { return int64(now/core.Second)-m.second >= samples }
