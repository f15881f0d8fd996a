package topics

import (
	"strings"

	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
)

// Kafka refuses a topic whose name differs from another's only in '.' and '_', because their metrics would have the same
// name. Two such creations have no key in common, so each also writes the document of its normalized name. That document
// has no meaning but to make one of two concurrent transactions start again.

// nameLockPrefix is followed by a topic's name with '_' instead of '.'.
const nameLockPrefix = "kafka/topic-name/"

// nameLock returns the key of the document for a name, or "" if the name cannot collide.
func nameLock(name string) string {
	if !strings.ContainsAny(name, "._") {
		return ""
	}
	return nameLockPrefix + NormalizedName(name)
}

// lockName makes a transaction conflict with the creation of any topic whose name collides.
func (m *Manager) lockName(tx *front.Tx, name string) {
	if key := nameLock(name); key != "" {
		tx.Put(key, []byte(name))
	}
}

// checkName returns an error if a client may not create a topic with a name.
func (m *Manager) checkName(name string) error {
	if reason := settings.WrongName(name); reason != "" {
		return errcode.Errorf(errcode.InvalidTopicException, "Topic name is invalid: %s", reason)
	}
	if m.Exists(name) {
		return errcode.Errorf(errcode.TopicAlreadyExists, "Topic '%s' already exists.", name)
	}
	if other := m.collision(name); other != "" {
		return errcode.Errorf(errcode.InvalidTopicException, "Topic '%s' collides with existing topic: %s", name, other)
	}
	if IsInternal(name) {
		return errcode.Errorf(errcode.InvalidTopicException, "Topic '%s' is internal and is created automatically.", name)
	}
	return nil
}

// collision returns the first name of another topic that differs only in '.' and '_', or "".
func (r *Registry) collision(name string) (first string) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, other := range r.similar[NormalizedName(name)] {
		if other != name && (first == "" || other < first) {
			first = other
		}
	}
	return first
}

// NormalizedName returns a text that is the same for names that collide.
func NormalizedName(name string) string { return strings.ReplaceAll(name, ".", "_") }
