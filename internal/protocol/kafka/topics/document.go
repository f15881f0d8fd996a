package topics

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/kafka/settings"
)

// document is the stored form of a topic.
type document struct {
	Version    int               `json:"version"`
	ID         string            `json:"id"`
	Partitions int               `json:"partitions"`
	Settings   map[string]string `json:"settings,omitempty"`
}

const documentVersion = 1

// Encode returns a topic's document. configs has the settings that are set on the topic itself.
func Encode(id [16]byte, partitions int, configs map[string]string) []byte {
	b, err := json.Marshal(document{documentVersion, hex.EncodeToString(id[:]), partitions, configs})
	core.Assert(err == nil, "failed to encode topic: %v", err)
	return b
}

// decode returns the topic in a document. The elements of its Partitions are nil.
func decode(d core.Document, defaults *settings.Broker) (*Topic, error) {
	name := strings.TrimPrefix(d.Key, DocumentPrefix)
	invalid := func(err error) error { return &core.Error{Op: "read topic", Name: name, Kind: core.Invalid, Err: err} }
	var doc document
	if err := json.Unmarshal(d.Value, &doc); err != nil {
		return nil, invalid(err)
	}
	id, err := hex.DecodeString(doc.ID)
	if err != nil || len(id) != 16 || doc.Version != documentVersion || doc.Partitions < 1 || doc.Partitions > PartitionsMax {
		return nil, invalid(fmt.Errorf("invalid topic document (format version %d, ID %q, %d partitions)", doc.Version, doc.ID, doc.Partitions))
	}
	t := &Topic{Name: name, ID: [16]byte(id), Revision: d.Revision, Partitions: make([]*Partition, doc.Partitions)}
	if t.Settings, err = defaults.Topic(doc.Settings); err != nil {
		return nil, invalid(err)
	}
	return t, nil
}

// update returns the change that stores a new revision of the topic's document.
func (t *Topic) update(partitions int, configs map[string]string) core.Change {
	return core.Change{Key: DocumentKey(t.Name), Value: Encode(t.ID, partitions, configs), Expect: t.Revision}
}
