package monitor

import (
	"encoding/json"
	"reflect"
	"testing"

	"trine/internal/core"
)

func TestReportIsDecodedCompletelyOrNotAtAll(t *testing.T) {
	want := report{Led: []figure{{Stream: 7, Rates: &[3]float64{1, 2, 3}}, {Stream: 8, Ready: 2}},
		Given: map[core.StreamID]float64{7: 1}, Moments: []Moment{{At: 5}}, HasLags: true}
	for field, value := range reflect.ValueOf(want).Fields() {
		if value.IsZero() {
			t.Errorf("add the field %s to this test and to report.decode", field.Name)
		}
	}
	body, _ := json.Marshal(want)
	body = append([]byte(`{"later":[{"s":1}],`), body[1:]...)
	if got, err := Decode[report](body, nil); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	for n := range body {
		if _, err := Decode[report](body[:n], nil); err == nil {
			t.Errorf("accepted %s", body[:n])
		}
	}
	for text, valid := range map[string]bool{`{"led":null}`: true, `{"led":3}`: false, `[]`: false} {
		if _, err := Decode[report]([]byte(text), nil); (err == nil) != valid {
			t.Errorf("%s: got error %v", text, err)
		}
	}
}
