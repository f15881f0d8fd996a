package backup

import (
	"encoding/json"
	"testing"

	"trine/internal/backup/archive"
	"trine/internal/service/auth/authtest"
)

func TestReportListsTopicsAndQueuesAndWhatIsMissing(t *testing.T) {
	r := NewReport(&archive.Contents{Begin: archive.Begin{At: 1000, Release: "1.0"}, Ended: 2000, Streams: []archive.Held{
		{Name: trades, Records: 1, Bytes: 10},
		{Name: "rocket/lite.state/trades", Records: 100},
		{Name: jobs, Records: 2, Bytes: 20, Omitted: 1},
		{Name: "amqp/q/shop/a", Records: 3, Lacks: "down"},
		{Name: "kafka/jobs/1", Records: 4, Bytes: 40, Omitted: 2, Lacks: "late"},
		{Name: "kafka/old/0", Records: 100, Gone: true},
		{Name: mail},
		{Name: rocketOffsets, Records: 100, Lacks: "down"},
	}})
	expect(t, "contents", r.Contents, []Summary{{"queue", "amqp", "/", "mail", 1, 0, 0, 0, false}, {"queue", "amqp", "shop", "a", 1, 3, 0, 0, false},
		{"topic", "kafka", "", "jobs", 2, 6, 60, 3, false}, {"topic", "rocketmq", "", "trades", 1, 1, 10, 0, false}})
	r.Contents = nil
	expect(t, "report", string(authtest.Must(json.Marshal(r))), `{"begun":"1970-01-01T00:00:01Z","ended":"1970-01-01T00:00:02Z","release":"1.0",`+
		`"contents":null,"messages":10,"lacks":["queue a in virtual host shop: down","kafka topic jobs, 1: late",`+
		`"kafka topic old, 0: deleted during the backup","rocket/offsets: down"]}`)
}
