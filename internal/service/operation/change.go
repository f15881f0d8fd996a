package operation

import (
	"cmp"
	"fmt"
	"strings"
)

// Action is what a Change does with its object.
type Action string

// The actions. Run is for a change that leaves the object's definition as it is, such as a purge.
const (
	Create Action = "create"
	Update Action = "update"
	Delete Action = "delete"
	Run    Action = "run"
)

// Change describes the effect of an operation on one object.
type Change struct {
	Action   Action  `json:"action" enum:"create,update,delete,run" doc:"what happens to the object; run leaves its definition unchanged"`
	Kind     string  `json:"kind" doc:"the kind of object, such as queue, topic or user"`
	Protocol string  `json:"protocol,omitempty" doc:"the protocol of a topic or group"`
	VHost    string  `json:"vhost,omitempty" doc:"the object's virtual host"`
	Name     string  `json:"name,omitempty" doc:"the object's name"`
	Text     string  `json:"text" doc:"the change as a phrase"` // Op.Add derives it if it is empty
	Fields   []Field `json:"fields,omitempty" doc:"the settings that change"`

	Messages  int64    `json:"deleted_messages,omitempty" doc:"messages that are deleted"`
	Uncounted bool     `json:"uncounted,omitempty" doc:"whether more messages may be deleted than could be counted"`
	Skipped   int64    `json:"skipped_messages,omitempty" doc:"messages that stay stored, but are never delivered to a group"`
	Replicas  int      `json:"deleted_replicas,omitempty" doc:"replicas that are deleted from a queue or partition that remains"`
	Widens    []string `json:"widened_access,omitempty" doc:"access that somebody gains"`
	Survives  *int     `json:"survives,omitempty" doc:"node failures that the queue or topic will tolerate"`
}

// Field is a setting that changes. Its values must not contain secrets.
type Field struct {
	Name string `json:"name"`
	From string `json:"from,omitempty" doc:"the current value, if it is set"`
	To   string `json:"to,omitempty" doc:"the new value, unless it is removed"`
}

// Set records that a setting changes, unless the values are equal. An empty value means that it is not set.
func (c *Change) Set(name, from, to string) {
	if from != to {
		c.Fields = append(c.Fields, Field{Name: name, From: from, To: to})
	}
}

// IfModified returns the change, or nothing if no setting changes.
func (c *Change) IfModified() []Change {
	if len(c.Fields) == 0 {
		return nil
	}
	return []Change{*c}
}

// Destroys reports whether the change deletes an object, messages or replicas, or skips messages.
func (c *Change) Destroys() bool {
	return c.Action == Delete || c.Messages > 0 || c.Uncounted || c.Skipped > 0 || c.Replicas > 0
}

// Object names the object, as in `queue "orders" in virtual host "shop"`.
func (c *Change) Object() string {
	text := c.Kind
	if product := map[string]string{"kafka": "Kafka", "rocketmq": "RocketMQ"}[c.Protocol]; product != "" {
		text = product + " " + text
	}
	if c.Name != "" {
		text += fmt.Sprintf(" %q", c.Name)
	}
	if c.VHost != "" && c.VHost != "/" {
		text += fmt.Sprintf(" in virtual host %q", c.VHost)
	}
	return text
}

func (c *Change) text() string {
	return cmp.Or(c.Text, strings.ToUpper(string(c.Action[:1]))+string(c.Action[1:])+" "+c.Object())
}
