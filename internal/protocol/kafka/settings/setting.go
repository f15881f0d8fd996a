package settings

// Default returns the value of a setting if neither the topic nor the broker sets it.
func (s *Setting) Default() string { return s.def }

// HasEffect reports whether the setting changes a topic's behavior. Others are accepted only for compatibility.
func (s *Setting) HasEffect() bool { return s.set != nil }
