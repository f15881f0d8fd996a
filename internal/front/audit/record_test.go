package audit

import (
	"encoding/csv"
	"strings"
	"testing"

	"trine/internal/core"
)

func TestRecordsContainOnlyShortPrintableTextWithoutSecrets(t *testing.T) {
	var log Log
	var got Record
	cancel := log.Subscribe(func(r Record) { got = r })
	for text, want := range map[string]string{
		"a\x1b[2J\r\nb\xff\u202e":            "a\uFFFD[2J\uFFFD\uFFFDb\uFFFD\uFFFD",
		"dial amqp://ann:p@ss/w@host failed": "dial amqp://[credentials]@host failed",
		"bad eyJhbGciOiJ9.e30.c2ln-_ here":   "bad [token] here",
		"José <b>":                           "José <b>",
		strings.Repeat("é", 1000):            strings.Repeat("é", maxNameBytes/2) + "...",
	} {
		if log.Add(Record{User: text}); got.User != want {
			t.Errorf("got %q, want %q", got.User, want)
		}
	}
	if cancel(); log.Enabled() {
		t.Error("the log is enabled without a subscriber")
	}
	(*Log)(nil).Add(Record{})
}

func TestTokensAreRemovedFromEveryField(t *testing.T) {
	const token = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIn0.S3CRET"
	r := Record{Object: Object{Name: "mqtt-subscription-" + token, VHost: token}, Details: map[string]string{"a": token, "b": "keyJoin.x"}}.sanitized()
	if text := string(r.AppendCSV(nil)); strings.Contains(text, "S3CRET") || !strings.Contains(text, "keyJoin.x") {
		t.Errorf("got %s", text)
	}
}

func TestURIsLoseTheirCredentials(t *testing.T) {
	for uri, want := range map[string]string{
		"amqps://u:S3CRET@[::1]:5671/%2F?password=S3CRET#S3CRET": "amqps://[::1]:5671/%2F",
		"amqp://u:S3@CRET@host":                                  "amqp://host",
		"amqp://":                                                "amqp://",
		"amqp:///%2F":                                            "amqp:///%2F",
		"u:S3CRET@host:9092":                                     "host:9092",
		"amqp://u:S3CRET":                                        "[invalid URI]",
		"amqp://u:12/S3CRET@host":                                "[invalid URI]",
		"amqp://u:12?S3CRET@host":                                "[invalid URI]",
		"amqp://u:12#S3CRET@host":                                "[invalid URI]",
		"u:S3CRET@host/?next=http://a":                           "[invalid URI]",
	} {
		if got := URIs(uri); got != want {
			t.Errorf("%s: got %q, want %q", uri, got, want)
		}
	}
}

func TestCSVHasNoFormulasOrControlCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"=1+1": "'=1+1", "+1": "'+1", "-1": "'-1", "@SUM(A1)": "'@SUM(A1)", "  =1": "'  =1", "＝1": "'＝1", `"=1`: `'"=1`,
		"a;=1;+2": "a;'=1;'+2", "\t=1": "\uFFFD=1", "a\r\n=1\x1b": "a\uFFFD\uFFFD=1\uFFFD", `a-b, "c"`: `a-b, "c"`,
	} {
		r := Record{ID: text, User: text, Backend: text, Address: text, Protocol: text, Operation: text, Outcome: Outcome(text), Reason: text,
			Object: Object{Name: text, VHost: text}, Details: map[string]string{text: ""}}
		rows, err := csv.NewReader(strings.NewReader(string(r.AppendCSV([]byte(CSVHeader))))).ReadAll()
		if err != nil || len(rows) != 2 {
			t.Fatalf("%q: got %q, %v", text, rows, err)
		}
		for i, cell := range rows[1] {
			if column := rows[0][i]; column != "time" && column != "node" && column != "count" && strings.TrimSuffix(cell, `=""`) != want {
				t.Errorf("%q: the column %s is %q, want %q", text, column, cell, want)
			}
		}
	}
}

func TestEffectsReplaceTheRequestUnlessTheyWereRefused(t *testing.T) {
	const unfinished = core.Kind(255)
	for _, c := range []struct {
		effect  core.Kind
		request Outcome
		want    string
	}{
		{core.OK, Success, "effect success"},
		{core.OK, Failure, "request failure, effect success"},
		{core.Conflict, Failure, "request failure"},
		{core.Conflict, Success, `request success changed="false"`},
		{core.Unavailable, Failure, "request failure, effect failure"},
		{unfinished, Failure, "request failure, effect failure"},
	} {
		var e Effects
		if end := e.Begin(Change("user.set", "effect")); c.effect == core.OK {
			end(nil)
		} else if c.effect != unfinished {
			end(core.Fail("put", c.effect, "test"))
		}
		var got []string
		for _, r := range e.Resolve(Record{User: "ann", Operation: "user.set", Object: Object{Name: "request"}, Outcome: c.request}) {
			if got = append(got, strings.TrimSpace(r.Object.Name+" "+string(r.Outcome)+" "+r.DetailText())); r.User != "ann" {
				t.Errorf("the record lacks the user: %+v", r)
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestEffectsBeyondTheLimitAreCounted(t *testing.T) {
	var e Effects
	e.Begin(make([]Record, MaxEffects+7)...)(nil)
	if all := e.Resolve(Record{}); len(all) != MaxEffects+2 || all[MaxEffects+1].Details["omitted"] != "7" {
		t.Errorf("got %d records, the last of which is %+v", len(all), all[len(all)-1])
	}
}
