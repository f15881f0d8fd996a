package httpapi

import (
	"maps"

	"trine/internal/front"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/service/httpjson"
	"trine/internal/service/impact"
	"trine/internal/service/operation"
)

// QuotaList is the response to GET /kafka/quotas.
type QuotaList struct {
	Items []quota.Quota `json:"items"`
}

type quotaQuery struct {
	User string `query:"user" required:"true" doc:"the name of the user"`
}

// QuotaChanges sets the quotas that it names. A nil value removes one.
type QuotaChanges struct {
	Limits map[string]*float64 `json:"limits" required:"true" doc:"Kafka's quotas, such as producer_byte_rate; null removes one"`
}

func (h handlers) listQuotas(*httpjson.Request, none) (QuotaList, error) {
	return QuotaList{append([]quota.Quota{}, h.Quotas.All()...)}, nil
}

func (h handlers) alterQuota(r *httpjson.Request, q quotaQuery, changes QuotaChanges) (*op, error) {
	_ = front.Refresh(r.Context(), h.Node.Cluster()) // without a majority, the change itself fails
	next := quota.Quota{Entity: map[string]*string{"user": &q.User}, Limits: map[string]float64{}}
	var current map[string]string
	for _, old := range h.Quotas.All() {
		if old.Name() == next.Name() {
			current = limitsOf(&old)
			maps.Copy(next.Limits, old.Limits)
		}
	}
	for name, value := range changes.Limits {
		if delete(next.Limits, name); value != nil {
			next.Limits[name] = *value
		}
	}
	if current == nil && len(next.Limits) == 0 {
		return new(op), nil
	}
	item, err := h.replaceQuota(&next, current)
	if err != nil {
		return nil, err
	}
	return &op{Steps: impact.Steps(r.Context(), h.Node.Core, item)}, nil
}

// replaceQuota plans that an entity has exactly the limits of q. current is nil if it has none yet.
func (o *Operations) replaceQuota(q *quota.Quota, current map[string]string) (*impact.Item, error) {
	action := operation.Update
	if current == nil {
		action = operation.Create
	} else if len(q.Limits) == 0 {
		action = operation.Delete
	}
	item := newItem(action, "quota", q.Name(), func(tx *front.Tx) error {
		changes, err := o.Quotas.Replace(q)
		tx.Apply(changes...)
		return err
	})
	recordSettings(item, current, limitsOf(q))
	return item, item.Preview(o.Node.Cluster())
}
