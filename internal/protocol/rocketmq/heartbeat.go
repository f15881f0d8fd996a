package rocketmq

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"trine/internal/protocol/rocketmq/wire"
)

// heartbeatData is the body of code 34. The Java and Go clients send enumerations by name and versions as numbers.
// The C++ client sends enumerations by ordinal and versions as strings. RocketMQ accepts both forms.
type heartbeatData struct {
	ClientID  string `json:"clientID"`
	Producers []struct {
		Group string `json:"groupName"`
	} `json:"producerDataSet"`
	Consumers []struct {
		Group string       `json:"groupName"`
		Type  consumeType  `json:"consumeType"`
		Model messageModel `json:"messageModel"`
		From  consumeFrom  `json:"consumeFromWhere"`
		Unit  bool         `json:"unitMode"`
		Subs  []struct {
			Topic   string     `json:"topic"`
			Sub     string     `json:"subString"`
			Tags    []string   `json:"tagsSet"`
			Version subVersion `json:"subVersion"`
			Kind    string     `json:"expressionType"`
		} `json:"subscriptionDataSet"`
	} `json:"consumerDataSet"`
	Fingerprint  int64 `json:"heartbeatFingerprint"`
	WithoutSub   bool  `json:"withoutSub"`   // the subscriptions are omitted, and are those of the last heartbeat with this fingerprint
	IsWithoutSub bool  `json:"isWithoutSub"` // an alias
}

func (h *heartbeatData) parse(body []byte) error {
	if err := json.Unmarshal(body, h); err != nil {
		return err
	}
	h.WithoutSub = h.WithoutSub || h.IsWithoutSub
	if h.ClientID == "" {
		return errors.New("clientID is required")
	}
	return nil
}

// These types hold the name of a constant in one of RocketMQ's enumerations.
type (
	consumeType  string
	messageModel string
	consumeFrom  string
)

func (t *consumeType) UnmarshalJSON(b []byte) error {
	return parseEnum(b, (*string)(t), "consumeType", "CONSUME_ACTIVELY", "CONSUME_PASSIVELY", "CONSUME_POP")
}

func (m *messageModel) UnmarshalJSON(b []byte) error {
	return parseEnum(b, (*string)(m), "messageModel", "BROADCASTING", "CLUSTERING")
}

func (f *consumeFrom) UnmarshalJSON(b []byte) error {
	return parseEnum(b, (*string)(f), "consumeFromWhere", "CONSUME_FROM_LAST_OFFSET",
		"CONSUME_FROM_LAST_OFFSET_AND_FROM_MIN_WHEN_BOOT_FIRST", "CONSUME_FROM_MIN_OFFSET", "CONSUME_FROM_MAX_OFFSET",
		"CONSUME_FROM_FIRST_OFFSET", "CONSUME_FROM_TIMESTAMP")
}

// parseEnum sets name from a JSON string, or from a JSON number that is an index into names. It accepts any string,
// because newer clients may know more names.
func parseEnum(b []byte, name *string, field string, names ...string) error {
	ordinal, isNumber := wire.ParseInt(b)
	if !isNumber {
		return json.Unmarshal(b, name)
	}
	if ordinal < 0 || ordinal >= int64(len(names)) {
		return fmt.Errorf("invalid %s %d (use 0 to %d)", field, ordinal, len(names)-1)
	}
	*name = names[ordinal]
	return nil
}

// subVersion is the version of a subscription, which is an integer with or without quotes.
type subVersion int64

func (v *subVersion) UnmarshalJSON(b []byte) error {
	if text, err := strconv.Unquote(string(b)); err == nil {
		b = []byte(text)
	}
	if json.Unmarshal(b, (*int64)(v)) != nil {
		return fmt.Errorf("invalid subVersion %.40q: not an integer", b)
	}
	return nil
}
