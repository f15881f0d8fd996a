package monitor

import (
	"bytes"
	"encoding/json"
	"fmt"

	"trine/internal/util/background"
)

// decode is like json.Unmarshal, but pauses between the streams, whose list can take a tenth of a second.
func (r *report) decode(body []byte) error {
	d := json.NewDecoder(bytes.NewReader(body))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return json.Unmarshal(body, r) // describes the error
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return err
		}
		switch key {
		case "led":
			r.Led = make([]figure, 0, bytes.Count(body, []byte(`{"s":`)))
			err = r.decodeLed(d)
		case "given":
			err = d.Decode(&r.Given)
		case "moments":
			err = d.Decode(&r.Moments)
		case "has_lags":
			err = d.Decode(&r.HasLags)
		default:
			err = d.Decode(new(json.RawMessage))
		}
		if err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}

func (r *report) decodeLed(d *json.Decoder) error {
	if t, err := d.Token(); err != nil || t == nil {
		return err
	} else if t != json.Delim('[') {
		return fmt.Errorf("invalid list of streams: %v", t)
	}
	for pacer := (background.Pacer{}); d.More(); pacer.Step() {
		r.Led = append(r.Led, figure{})
		if err := d.Decode(&r.Led[len(r.Led)-1]); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}
