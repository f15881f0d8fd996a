package events

// Remedy tells an operator how to allow an operation that was denied. All its fields are safe to display.
type Remedy struct {
	Command string `json:"command,omitempty"` // for a POSIX shell; empty if no command can allow the operation

	// The access rule that Command adds, if it does nothing else.
	User         string `json:"user,omitempty"`
	ResourceType string `json:"resource_type,omitempty"`
	Name         string `json:"name,omitempty"`
	Operation    string `json:"operation,omitempty"`
}

// Append returns the reason for a refusal, followed by the command if there is one. r may be nil.
func (r *Remedy) Append(reason string) string {
	if r == nil || r.Command == "" {
		return reason
	}
	return reason + "; to allow it: " + r.Command
}

// Event returns the event for a refusal of a client.
func (r Refusal) Event(protocol, client string) Event {
	return Event{Protocol: protocol, Client: client, User: r.User, Asked: r.Asked, Text: r.Text, Remedy: r.Remedy}
}
