package protocol

import "trine/internal/service/auth"

// TopicForms tells the console how to manage a protocol's topics. The endpoint at Path creates a topic with POST, and
// describes, changes and deletes the topic ?name=NAME with GET, PATCH and DELETE. Its bodies have the properties
// that the forms' fields name, and an object "settings".
type TopicForms struct {
	Path      string      `json:"path"`
	Create    []FormField `json:"create"`
	Changes   []TopicForm `json:"changes"`
	Configure auth.Op     `json:"configure"` // the permission required to change a setting

	// ClusterWide reports whether permission to create or delete on the cluster applies to every topic.
	ClusterWide bool `json:"cluster_wide"`
}

// TopicForm is a dialog that changes a topic.
type TopicForm struct {
	Title    string      `json:"title"`
	Text     string      `json:"text"`
	Requires auth.Op     `json:"requires"`
	Fields   []FormField `json:"fields"`
}

// FormField is one input of a form. A field that is left empty is omitted from the request.
type FormField struct {
	Name    string      `json:"name"`
	Setting bool        `json:"setting,omitempty"` // it is sent as a string in "settings"
	Label   string      `json:"label"`
	Help    string      `json:"help,omitempty"`
	Type    string      `json:"type,omitempty"`    // number, duration (in ms), size (in bytes) or list; "" for text
	Options [][2]string `json:"options,omitempty"` // values and their labels
}
