package quota

import (
	"encoding/json"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
)

// integral are the keys whose values are whole numbers, with the greatest one.
var integral = map[string]float64{string(Produced): math.MaxInt64, string(Fetched): math.MaxInt64,
	"connection_creation_rate": math.MaxInt32}

// Describe shows the quotas of the entities that fit a filter.
func (b *Book) Describe(q *kmsg.DescribeClientQuotasRequest) kmsg.Response {
	a := q.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	asked := map[string]*kmsg.DescribeClientQuotasRequestComponent{}
	for i := range q.Components {
		c := &q.Components[i]
		if code, why := wrongFilter(c, asked[c.EntityType] != nil); why != "" {
			a.ErrorCode, a.ErrorMessage = code, &why
			return a
		}
		asked[c.EntityType] = c
	}
	if asked[ipType] != nil && len(asked) > 1 {
		a.ErrorCode, a.ErrorMessage = errcode.InvalidRequest, kmsg.StringPtr("Invalid entity filter component "+
			"combination. IP filter component should not be used with user or clientId filter component.")
		return a
	}
	a.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	for _, d := range b.snapshot() {
		if !fits(d.Entity, asked, q.Strict) {
			continue
		}
		e := kmsg.NewDescribeClientQuotasResponseEntry()
		for _, p := range d.Entity {
			e.Entity = append(e.Entity, kmsg.DescribeClientQuotasResponseEntryEntity{Type: p.Type, Name: p.Name})
		}
		for _, key := range slices.Sorted(maps.Keys(d.Values)) {
			e.Values = append(e.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: key,
				Value: d.Values[key]})
		}
		a.Entries = append(a.Entries, e)
	}
	return a
}

func wrongFilter(c *kmsg.DescribeClientQuotasRequestComponent, twice bool) (int16, string) {
	switch {
	case c.EntityType == "":
		return errcode.InvalidRequest, "Invalid empty entity type."
	case twice:
		return errcode.InvalidRequest, "Entity type " + c.EntityType + " cannot appear more than once in the filter."
	case !knownType(c.EntityType):
		return errcode.UnsupportedVersion, "Unsupported entity type " + c.EntityType
	case c.MatchType == kmsg.QuotasMatchTypeExact && c.Match == nil:
		return errcode.InvalidRequest, "Request specified MATCH_TYPE_EXACT, but set match string to null."
	case c.MatchType == kmsg.QuotasMatchTypeDefault && c.Match != nil:
		return errcode.InvalidRequest, "Request specified MATCH_TYPE_DEFAULT, but also specified a match string."
	case c.MatchType == kmsg.QuotasMatchTypeAny && c.Match != nil:
		return errcode.InvalidRequest, "Request specified MATCH_TYPE_SPECIFIED, but also specified a match string."
	case c.MatchType < kmsg.QuotasMatchTypeExact || c.MatchType > kmsg.QuotasMatchTypeAny:
		return errcode.InvalidRequest, "Unknown match type"
	}
	return 0, ""
}

func knownType(t string) bool { return t == userType || t == clientType || t == ipType }

func fits(entity []part, asked map[string]*kmsg.DescribeClientQuotasRequestComponent,
	strict bool) bool {
	found := 0
	for _, p := range entity {
		c := asked[p.Type]
		if c == nil {
			continue
		}
		found++
		if c.MatchType != kmsg.QuotasMatchTypeAny && (c.Match == nil) != (p.Name == nil) ||
			c.MatchType == kmsg.QuotasMatchTypeExact && *c.Match != *p.Name {
			return false
		}
	}
	return found == len(asked) && (!strict || found == len(entity))
}

// alteration is one entry of a request to alter quotas.
type alteration struct {
	entity []part
	ops    []kmsg.AlterClientQuotasRequestEntryOp
	why    string // it is refused
}

func newAlteration(e *kmsg.AlterClientQuotasRequestEntry) (a alteration) {
	a.ops = e.Ops
	types := map[string]*string{}
	for _, p := range e.Entity {
		_, twice := types[p.Type]
		types[p.Type] = p.Name
		a.entity = append(a.entity, part{p.Type, p.Name})
		switch {
		case twice:
			a.why = "Invalid client quota entity, duplicate entity entry " + p.Type
		case !knownType(p.Type):
			a.why = "Unhandled client quota entity type: " + p.Type
		case p.Name != nil && *p.Name == "":
			a.why = "Empty " + p.Type + " not supported"
		}
	}
	slices.SortFunc(a.entity, func(x, y part) int { return strings.Compare(x.Type, y.Type) })
	ip, isIP := types[ipType]
	switch {
	case a.why != "":
	case len(a.entity) == 0:
		a.why = "Invalid empty client quota entity"
	case isIP && len(types) > 1:
		a.why = "Invalid quota entity combination, IP entity should not be combined with User or ClientId"
	case isIP && ip != nil && !isAddress(*ip):
		a.why = *ip + " is not a valid IP or resolvable host."
	default:
		a.checkValues(isIP)
	}
	return a
}

func isAddress(s string) bool {
	_, err := netip.ParseAddr(s)
	return err == nil
}

func (a *alteration) checkValues(ip bool) {
	seen := map[string]bool{}
	for _, op := range a.ops {
		most, whole := integral[op.Key]
		ofIP := op.Key == string(Created)
		switch {
		case seen[op.Key]:
			a.why = "Duplicate quota key " + op.Key
		case op.Remove:
		case !slices.Contains(Kinds, Kind(op.Key)) || ofIP != ip:
			a.why = "Invalid configuration key " + op.Key
		case !(op.Value > 0) || math.IsInf(op.Value, 0):
			a.why = "Quota " + op.Key + " must be greater than 0"
		case whole && op.Value > most:
			a.why = "Proposed value for " + op.Key + " is too large."
		case whole && math.Abs(math.Mod(op.Value, 1)) > 1e-6:
			a.why = op.Key + " cannot be a fractional value."
		}
		seen[op.Key] = true
	}
}

// Alter changes quotas, all that can be together. answer is called at once or
// by the node's loop.
func (b *Book) Alter(c front.Cluster, q *kmsg.AlterClientQuotasRequest, answer func(kmsg.Response)) {
	all := make([]alteration, 0, len(q.Entries))
	seen := map[string]bool{}
	for i := range q.Entries {
		a := newAlteration(&q.Entries[i])
		if key := keyOf(a.entity); seen[key] {
			a.why = "Ignoring duplicate entity"
		} else {
			seen[key] = true
		}
		all = append(all, a)
	}
	end := func(err error) {
		r := q.ResponseKind().(*kmsg.AlterClientQuotasResponse)
		for i := range all {
			e := kmsg.NewAlterClientQuotasResponseEntry()
			for _, p := range q.Entries[i].Entity {
				e.Entity = append(e.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: p.Type, Name: p.Name})
			}
			switch {
			case all[i].why != "":
				e.ErrorCode, e.ErrorMessage = errcode.InvalidRequest, &all[i].why
			case err != nil:
				e.ErrorCode, e.ErrorMessage = errcode.RequestTimedOut, kmsg.StringPtr(err.Error())
			}
			r.Entries = append(r.Entries, e)
		}
		answer(r)
	}
	front.Update(c, func(tx *front.Tx) error {
		if !q.ValidateOnly {
			tx.Apply(b.changes(all)...)
		}
		return nil
	}, func(_ core.Revision, err error) { end(err) })
}

// changes gives what makes the quotas what they are to be.
func (b *Book) changes(all []alteration) (cs []core.Change) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range all {
		a := &all[i]
		if a.why != "" {
			continue
		}
		key := keyOf(a.entity)
		next, expect := document{V: documentVersion, Entity: a.entity, Values: map[string]float64{}},
			core.NoRevision
		if old := b.known[key]; old != nil {
			maps.Copy(next.Values, old.Values)
			expect = old.revision
		}
		before := maps.Clone(next.Values)
		for _, op := range a.ops {
			delete(next.Values, op.Key)
			if !op.Remove {
				next.Values[op.Key] = op.Value
			}
		}
		if maps.Equal(before, next.Values) {
			continue
		}
		change := core.Change{Key: Prefix + key, Expect: expect}
		if len(next.Values) > 0 {
			value, err := json.Marshal(next)
			core.Assert(err == nil, "failed to encode quotas: %v", err)
			change.Value = value
		}
		cs = append(cs, change)
	}
	return cs
}
