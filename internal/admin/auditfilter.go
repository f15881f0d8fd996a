package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/internal/front/audit"
	"trine/internal/protocol"
	"trine/internal/service/auditlog"
)

// AuditFilter has the parameters of GET /audit.
type AuditFilter struct {
	Text      string        `query:"text" empty:"ok" doc:"text that the record contains"`
	User      string        `query:"user" doc:"a name, optionally with its backend as in ldap:ann"`
	Protocol  string        `query:"protocol" enum:"http,amqp,stream,mqtt,stomp,kafka,rocketmq,rocketmq-grpc"`
	Outcome   audit.Outcome `query:"outcome" enum:"success,denied,failure"`
	Operation []string      `query:"operation" doc:"a list such as queue.delete,user"`
	Since     int64         `query:"since" doc:"the earliest time"`
	Until     int64         `query:"until" doc:"the latest time"`
	All       bool          `query:"all" doc:"include routine records"`
	Max       int           `query:"max" minimum:"1" maximum:"10000" doc:"the most records of a search (default 100)"`
}

func (f *AuditFilter) query() auditlog.Query {
	q := auditlog.Query{User: f.User, Protocol: f.Protocol, Operation: strings.Join(f.Operations(), ","), Outcome: f.Outcome,
		Text: f.Text, All: f.All, Max: cmp.Or(f.Max, 100), Since: time.UnixMilli(f.Since)}
	if f.Until != 0 {
		q.Until = time.UnixMilli(f.Until)
	}
	return q
}

// Operations returns the selected operations.
func (f *AuditFilter) Operations() []string {
	names := strings.Fields(strings.ReplaceAll(strings.ToLower(strings.Join(f.Operation, ",")), ",", " "))
	slices.Sort(names)
	return slices.Compact(names)
}

// Warnings explains which parameters cannot match. They are not errors, because another release may have further operations.
func (f *AuditFilter) Warnings() (warnings []string) {
	q, wanted, known := f.query(), f.Operations(), audit.Operations()
	for _, name := range wanted {
		if !slices.Contains(known, name) {
			warnings = append(warnings, fmt.Sprintf("no record has the operation %q; %s", name, suggestOperation(name, known)))
		}
	}
	failed := slices.Contains(wanted, audit.Login)
	console := slices.Contains(wanted, audit.ConsoleLogin) || slices.Contains(wanted, "console")
	if failed && !console && q.Outcome == audit.Success {
		warnings = append(warnings, "the operation login has only failed logins; successful logins to the console are console.login")
	} else if console && !failed && q.Outcome != "" && q.Outcome != audit.Success {
		warnings = append(warnings, "the operation console.login has only successful logins; failed logins have the operation login")
	}
	if !q.Until.IsZero() && q.Until.Before(q.Since) {
		warnings = append(warnings, "the time range is empty, because its end (until) is before its start (since)")
	} else if q.Until.Equal(q.Since) {
		warnings = append(warnings, "the time range ends when it starts; a date alone means the start of that day, "+
			"so end the range on the next day")
	} else if q.Since.After(time.Now()) {
		warnings = append(warnings, "the time range starts in the future")
	}
	return warnings
}

func suggestOperation(name string, known []string) string {
	switch singular := strings.TrimSuffix(name, "s"); {
	case slices.Contains(known, singular):
		return fmt.Sprintf("did you mean %q?", singular)
	case singular == "password":
		return "to find changed passwords, search the operation user for the text password="
	case singular == "download":
		return "downloads are audit.export,backup.download,definitions.export,lost-messages.export"
	}
	kind, _, _ := strings.Cut(name, ".")
	related := slices.DeleteFunc(slices.Clone(known), func(op string) bool {
		return !strings.HasPrefix(op, kind+".") && !strings.HasSuffix(op, "."+name)
	})
	if len(related) > 0 {
		return "use one of " + strings.Join(related, ",")
	}
	if near := protocol.Nearest(name, known); near != "" {
		return fmt.Sprintf("did you mean %q?", near)
	}
	kinds := slices.DeleteFunc(slices.Clone(known), func(op string) bool { return strings.Contains(op, ".") })
	return "use one of " + strings.Join(kinds, ", ")
}
