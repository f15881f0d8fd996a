package quota

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
)

// Quota is all limits of one entity.
type Quota struct {
	Entity map[string]*string `json:"entity" required:"true"` // by user, client-id or ip; nil stands for the default
	Limits map[string]float64 `json:"limits" required:"true"`
}

// Name identifies the entity, as in "client-id=*&user=app".
func (q *Quota) Name() string { return keyOf(q.alteration().entity) }

// alteration returns the change that replaces the entity's limits.
func (q *Quota) alteration() alteration {
	var entry kmsg.AlterClientQuotasRequestEntry
	for kind, name := range q.Entity {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: name})
	}
	for _, kind := range Kinds {
		if _, kept := q.Limits[string(kind)]; !kept {
			entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: string(kind), Remove: true})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Value: q.Limits[key]})
	}
	return newAlteration(&entry)
}

// All returns the quotas in the order of their names. The caller must not modify their limits.
func (b *Book) All() (all []Quota) {
	for _, d := range b.snapshot() {
		q := Quota{Entity: map[string]*string{}, Limits: d.Values}
		for _, p := range d.Entity {
			q.Entity[p.Type] = p.Name
		}
		all = append(all, q)
	}
	return all
}

// Replace returns the changes that give an entity exactly the limits of q.
func (b *Book) Replace(q *Quota) ([]core.Change, error) {
	a := q.alteration()
	if a.why != "" {
		return nil, &core.Error{Op: "set quota", Name: q.Name(), Kind: core.Invalid, Detail: strings.TrimSuffix(a.why, ".")}
	}
	return b.changes([]alteration{a}), nil
}
