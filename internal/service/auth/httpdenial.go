package auth

import (
	"context"
	"net/http"

	"trine/internal/front/events"
)

// ManagementTag is the least that a user needs for the HTTP API. PolicymakerTag also allows changing policies.
const (
	ManagementTag  = "management"
	PolicymakerTag = "policymaker"
)

// tagsAtLeast names each tag together with the tags that include it.
var tagsAtLeast = map[string]string{
	ManagementTag:    "the management, policymaker, monitoring or administrator tag",
	PolicymakerTag:   "the policymaker or administrator tag",
	MonitoringTag:    "the monitoring or administrator tag",
	AdministratorTag: "the administrator tag",
}

// MissingTag returns the denial of an HTTP request that requires a tag other than those that p has.
func MissingTag(p Principal, has []string, required string) *Denial {
	return &Denial{Who: p, Decision: Decision{Why: NothingSaid}, tag: required, otherTags: has}
}

// ForHTTP returns the denial as it is reported for an HTTP request. There, access to the cluster is granted by tags.
func (d *Denial) ForHTTP() *Denial {
	if d.Why != NothingSaid || d.Need.Resource.Type != Cluster {
		return d
	}
	account, _ := d.rules.AccountOf(d.Who)
	if d.Need.Op == Describe {
		return MissingTag(d.Who, account.Tags, MonitoringTag)
	}
	return MissingTag(d.Who, account.Tags, AdministratorTag)
}

// RecordDenial adds an event for a request from [Remembered] if err wraps a Denial that is not recorded yet.
func RecordDenial(r *http.Request, err error) {
	if d := DenialIn(err); d != nil && !d.recorded {
		d.recorded = true
		RecordRefusal(r.Context(), r.RemoteAddr, d.ForHTTP().Refusal(r.Method+" "+RedactPath(r.URL.EscapedPath())))
	}
}

// RecordRefusal adds an event if ctx belongs to a request from [Remembered].
func RecordRefusal(ctx context.Context, client string, refusal events.Refusal) {
	noteRefusal(ctx, refusal.User, refusal.Text)
	if events, ok := ctx.Value(eventsKey{}).(*events.Events); ok {
		events.Refuse(refusal.Event(HTTPName, client))
	}
}

// DenialHeader is the response header that names the scope that a token lacks, where the body must match RabbitMQ's.
const DenialHeader = "X-Trine-Denial"

// ExplainTokenDenial sets DenialHeader if err wraps the denial of a request with a token.
func ExplainTokenDenial(h http.Header, err error) {
	if d := DenialIn(err); d != nil && d.Who.Token != nil {
		h.Set(DenialHeader, d.ForHTTP().Reason())
	}
}
