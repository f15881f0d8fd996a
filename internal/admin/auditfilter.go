package admin

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"trine/internal/front/audit"
	"trine/internal/protocol"
)

// AuditOperations returns the operations that the parameters of GET /audit select.
func AuditOperations(values url.Values) []string {
	names := strings.Fields(strings.ReplaceAll(strings.ToLower(strings.Join(values["operation"], ",")), ",", " "))
	slices.Sort(names)
	return slices.Compact(names)
}

// AuditWarnings explains which parameters of GET /audit cannot match. They are not errors, because earlier releases accept
// them, and because a later release may have further operations.
func AuditWarnings(values url.Values) (warnings []string) {
	q, err := parseAuditQuery(values)
	if err != nil {
		return nil
	}
	wanted, known := AuditOperations(values), audit.Operations()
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
