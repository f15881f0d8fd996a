package definitions

import (
	"encoding/json"
	"maps"
	"testing"
)

func TestSettingsAcceptNumbersAndBooleans(t *testing.T) {
	var got Settings
	err := json.Unmarshal([]byte(`{"a": 6.048e+08, "b": 9223372036854775807, "c": 0.5, "d": true, "e": "text", "f": null}`), &got)
	want := Settings{"a": "604800000", "b": "9223372036854775807", "c": "0.5", "d": "true", "e": "text"}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v and error %v, want %v", got, err, want)
	}
	if json.Unmarshal([]byte(`{"a": [1]}`), &got) == nil {
		t.Error("a list was accepted as a value")
	}
}
