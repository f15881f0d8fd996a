package audit

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// Change returns the record of an operation such as "queue.delete". Its details are given as keys and values, and
// those with an empty value are omitted.
func Change(operation, name string, details ...string) Record {
	kind, _, _ := strings.Cut(operation, ".")
	r := Record{Operation: operation, Object: Object{Kind: kind, Name: name}, Details: map[string]string{}}
	for i := 0; i < len(details); i += 2 {
		if details[i+1] != "" {
			r.Details[details[i]] = details[i+1]
		}
	}
	return r
}

// In returns r for an object in a virtual host.
func (r Record) In(vhost string) Record {
	r.Object.VHost = vhost
	return r
}

// Flag returns the value of a detail that is omitted unless it is true.
func Flag(set bool) string {
	if set {
		return "true"
	}
	return ""
}

// List returns texts as the value of one detail. It sorts them in place, so that their order in a request does not matter.
func List(texts []string) string {
	slices.Sort(texts)
	return strings.Join(texts, ", ")
}

// secretWords are the parts of a setting's name that suggest a secret value.
var secretWords = []string{"pass", "pwd", "secret", "token", "credential", "key", "jaas", "sasl", "ssl", "tls", "auth", "uri", "url"}

const hidden = "=[hidden]"

// Setting returns "name=value" for the details of a record. It hides the value if the name suggests a secret, because
// clients can send any of their previous broker's settings, including those that Trine refuses.
func Setting(name, value string) string {
	lower := strings.ToLower(name)
	for _, word := range secretWords {
		if strings.Contains(lower, word) {
			return name + hidden
		}
	}
	return name + "=" + value
}

// Settings lists changes of settings. A nil value restores the default.
func Settings(changes map[string]*string) string {
	var texts []string
	for name, value := range changes {
		if value == nil {
			texts = append(texts, "delete "+name)
		} else {
			texts = append(texts, Setting(name, *value))
		}
	}
	return List(texts)
}

// textArguments are RabbitMQ's arguments and policy keys whose value is a text without secrets. They lack the prefix "x-".
var textArguments = []string{"alternate-exchange", "dead-letter-exchange", "dead-letter-routing-key", "dead-letter-strategy",
	"delayed-retry-type", "delayed-type", "federation-upstream", "federation-upstream-set", "ha-mode", "ha-promote-on-failure",
	"ha-sync-mode", "max-age", "overflow", "queue-leader-locator", "queue-master-locator", "queue-mode", "queue-type",
	"remote-storage", "trine-kind"}

// Arguments lists the arguments of a queue or exchange, or the definition of a policy. Applications can store anything
// there, so it shows only numbers, Booleans and the values of known keys.
func Arguments(arguments map[string]any) string {
	var texts []string
	for name, value := range arguments {
		text := name + hidden
		switch value := value.(type) {
		case bool, int64, float64, json.Number:
			text = Setting(name, fmt.Sprint(value))
		case string:
			if slices.Contains(textArguments, strings.TrimPrefix(name, "x-")) {
				text = name + "=" + value
			}
		}
		texts = append(texts, text)
	}
	return List(texts)
}

// URIs lists a URI or address, or a JSON array of them, without credentials and query parameters.
func URIs(value any) string {
	list, ok := value.([]any)
	if !ok && value != nil {
		list = []any{value}
	}
	var texts []string
	for _, item := range list {
		text, _ := item.(string)
		texts = append(texts, publicURI(text))
	}
	return strings.Join(texts, ", ")
}

func publicURI(text string) string {
	scheme, rest, found := strings.Cut(text, "://")
	if !found {
		scheme, rest = "", text
	}
	u, err := url.Parse("scheme://" + rest) // without a scheme, an empty host is read as part of the path
	// An "@" after the host means that a password with a reserved character was read as the host.
	if err != nil || strings.Contains(u.EscapedPath()+u.RawQuery+u.Fragment, "@") || strings.ContainsAny(scheme, ":@/?") {
		return "[invalid URI]"
	}
	if !found {
		return u.Host
	}
	return scheme + "://" + u.Host + u.EscapedPath()
}

// ParameterDetails returns keys and values that describe a RabbitMQ runtime parameter. For a shovel or a federation
// upstream, they tell where messages come from and go to.
func ParameterDetails(component string, value any) []string {
	details := []string{"component", component}
	o, _ := value.(map[string]any)
	var uris, names []string
	switch component {
	case "shovel":
		uris = []string{"src-uri", "dest-uri"}
		names = []string{"src-queue", "src-exchange", "src-exchange-key", "src-address", "dest-queue", "dest-exchange",
			"dest-exchange-key", "dest-address"}
	case "federation-upstream":
		uris, names = []string{"uri"}, []string{"exchange", "queue"}
	}
	for _, key := range uris {
		details = append(details, key, URIs(o[key]))
	}
	for _, key := range names {
		text, _ := o[key].(string)
		details = append(details, key, text)
	}
	return details
}
