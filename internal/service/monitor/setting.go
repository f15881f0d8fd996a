package monitor

// Setting is one setting of a topic, consumer group or broker, under the name that changes it.
type Setting struct {
	Name        string `json:"name"`
	Value       string `json:"value"`
	Default     string `json:"default"`
	Overridden  bool   `json:"overridden"` // the object has its own value
	Description string `json:"description,omitempty"`
	NoEffect    bool   `json:"no_effect,omitempty"` // accepted only for compatibility
	Warning     string `json:"warning,omitempty"`   // why the value does not have the effect that it suggests
}
