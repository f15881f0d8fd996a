package remoting

import (
	"cmp"
	"encoding/json"
	"strings"

	"trine/internal/front/audit"
	"trine/internal/protocol/rocketmq/wire"
)

// AuditRule describes the audit record of a request that is an administrative change.
type AuditRule struct {
	operation string
	name      string
	details   []string
	fromBody  func(r audit.Record, body []byte) []audit.Record
}

// Audited returns the rule for an operation. name is the header field that names the object, if there is one. details are
// further header fields, which must not hold secrets.
func Audited(operation, name string, details ...string) *AuditRule {
	return &AuditRule{operation: operation, name: name, details: details}
}

// WithBody adds a function that completes the record from the request's body, and returns one for each object.
func (r *AuditRule) WithBody(complete func(r audit.Record, body []byte) []audit.Record) *AuditRule {
	r.fromBody = complete
	return r
}

// changesIn returns the records for a changing request, without user and outcome.
func changesIn(c *wire.Command, request *AuditRule) []audit.Record {
	r := Change(request.operation, "")
	if request.name != "" {
		r.Object.Name = c.Str(request.name)
	}
	switch c.Code {
	case wire.CreateTopic:
		setDetail(&r, "settings", SettingList(strings.Split(c.Str("attributes"), ",")))
	case wire.ResetOffsets:
		describeReset(&r, c)
	case wire.GroupForbidden:
		if c.Str("readable") == "" { // only a query
			return nil
		}
	case wire.DeleteACL:
		r.Object.Name = userOf(r.Object.Name)
	}
	for _, field := range request.details {
		setDetail(&r, field, c.Str(field))
	}
	if request.fromBody != nil {
		if records := request.fromBody(r, c.Body); len(records) > 0 {
			return records
		}
	}
	return []audit.Record{r}
}

// Change is like audit.Change. It marks topics, groups and brokers as RocketMQ's, because Kafka can use the same names.
func Change(operation, name string, details ...string) audit.Record {
	r := audit.Change(operation, name, details...)
	if kind := r.Object.Kind; kind == "topic" || kind == "group" || kind == "broker" {
		r.Details["protocol"] = "rocketmq"
	}
	return r
}

// describeReset adds the new position of a group, in the terms of the HTTP API.
func describeReset(r *audit.Record, c *wire.Command) {
	oneQueue := c.Int("queueId", -1) >= 0
	if oneQueue {
		r.Details["queue"] = c.Str("queueId")
	}
	switch {
	case oneQueue && c.Int("offset", -1) >= 0:
		r.Details["to"], r.Details["offset"] = "offset", c.Str("offset")
	case c.Int("timestamp", 0) < 0:
		r.Details["to"] = "last"
	default:
		r.Details["to"], r.Details["time"] = "time", cmp.Or(c.Str("timestamp"), "0")
	}
}

func userOf(subject string) string { return strings.TrimPrefix(subject, "User:") }

func setDetail(r *audit.Record, key, value string) {
	if value != "" {
		r.Details[key] = value
	}
}

// decodeBody ignores errors, because the request's handler reports them.
func decodeBody[T any](body []byte) (v T) {
	_ = json.Unmarshal(body, &v)
	return v
}

type groupBody struct{ GroupName string }

// AuditGroupConfig names the group of a group configuration.
func AuditGroupConfig(r audit.Record, body []byte) []audit.Record {
	r.Object.Name = decodeBody[groupBody](body).GroupName
	return []audit.Record{r}
}

// AuditGroupList returns a record for each group in a list of group configurations.
func AuditGroupList(r audit.Record, body []byte) []audit.Record {
	groups := decodeBody[struct{ GroupConfigList []groupBody }](body).GroupConfigList
	return recordPerObject(r, len(groups), func(i int) string { return groups[i].GroupName })
}

// AuditTopicList returns a record for each topic in a list of topic configurations.
func AuditTopicList(r audit.Record, body []byte) []audit.Record {
	topics := decodeBody[struct{ TopicConfigList []struct{ TopicName string } }](body).TopicConfigList
	return recordPerObject(r, len(topics), func(i int) string { return topics[i].TopicName })
}

func recordPerObject(r audit.Record, objects int, name func(int) string) (all []audit.Record) {
	for i := range objects {
		if i == audit.MaxObjectsPerRequest {
			return append(all, audit.Omitted(r, objects-i))
		}
		r.Object.Name = name(i)
		all = append(all, r)
	}
	return all
}

// AuditRequestMode adds the group, topic and mode of SetRequestMode.
func AuditRequestMode(r audit.Record, body []byte) []audit.Record {
	m := decodeBody[struct{ ConsumerGroup, Topic, Mode string }](body)
	r.Object.Name = m.ConsumerGroup
	setDetail(&r, "topic", m.Topic)
	setDetail(&r, "mode", m.Mode)
	return []audit.Record{r}
}

// maxListedItems is more than fit into the details of a record.
const maxListedItems = 256

// AuditConfigLines adds the settings in a body with lines of the form KEY=VALUE.
func AuditConfigLines(r audit.Record, body []byte) []audit.Record {
	setDetail(&r, "settings", SettingList(strings.Split(string(body), "\n")))
	return []audit.Record{r}
}

// SettingList returns lines of the form KEY=VALUE as a detail of an audit record. The last line for a key counts.
func SettingList(lines []string) string {
	settings := map[string]string{}
	for _, line := range lines {
		name, value, ok := strings.Cut(strings.TrimSpace(line), "=")
		if (ok || strings.HasPrefix(name, "-")) && !strings.HasPrefix(name, "#") && len(settings) < maxListedItems {
			settings[name] = value
		}
	}
	return AttributeList(settings)
}

// AttributeList returns a change of attributes as a detail of an audit record. "+NAME" sets one, and "-NAME" deletes it.
func AttributeList(attributes map[string]string) string {
	changes := map[string]*string{}
	for name, value := range attributes {
		if changes[strings.TrimLeft(name, "+-")] = &value; strings.HasPrefix(name, "-") {
			changes[strings.TrimLeft(name, "+-")] = nil
		}
	}
	return audit.Settings(changes)
}

// AuditUserProperties adds the type and status of a user.
func AuditUserProperties(r audit.Record, body []byte) []audit.Record {
	u := decodeBody[struct{ UserType, UserStatus string }](body)
	setDetail(&r, "userType", u.UserType)
	setDetail(&r, "userStatus", u.UserStatus)
	return []audit.Record{r}
}

// AuditACLEntries adds the subject and the entries of an ACL.
func AuditACLEntries(r audit.Record, body []byte) []audit.Record {
	acl := decodeBody[struct {
		Subject  string
		Policies []struct {
			Entries []struct {
				Decision, Resource string
				Actions, SourceIPs []string
			}
		}
	}](body)
	var entries []string
	for _, p := range acl.Policies {
		for _, e := range p.Entries[:min(len(p.Entries), maxListedItems-len(entries))] {
			entry := e.Decision + " " + strings.Join(e.Actions, "|") + " on " + e.Resource
			if len(e.SourceIPs) > 0 {
				entry += " from " + strings.Join(e.SourceIPs, "|")
			}
			entries = append(entries, entry)
		}
	}
	r.Object.Name = userOf(cmp.Or(acl.Subject, r.Object.Name))
	setDetail(&r, "entries", strings.Join(entries, ", "))
	return []audit.Record{r}
}
