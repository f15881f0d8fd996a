package kafka

import (
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const recordedAPIVersions = "testdata/apiversions.jsonl"

// versionRanges is one ApiVersions response. Each range is a minimum and a maximum.
type versionRanges struct {
	Version   int16               `json:"request_version"`
	Error     int16               `json:"error"`
	Keys      map[string][2]int16 `json:"keys,omitempty"`
	Supported map[string][2]int16 `json:"supported_features,omitempty"`
	Finalized map[string][2]int16 `json:"finalized_features,omitempty"`
}

// askAPIVersions sends ApiVersions in any version, also one that does not exist yet.
func askAPIVersions(t *testing.T, addr string, version int16) versionRanges {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	q := &kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1"}
	request := frame(q, min(version, 4), 1)
	binary.BigEndian.PutUint16(request[6:], uint16(version))
	if _, err := conn.Write(request); err != nil {
		t.Fatal(err)
	}
	var size int32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		t.Fatal(err)
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(conn, body); err != nil {
		t.Fatal(err)
	}
	if version > 4 {
		q.Version = 0 // of the refusal
	}
	r := decode[*kmsg.ApiVersionsResponse](t, q, 1, body)
	out := versionRanges{version, r.ErrorCode, map[string][2]int16{}, map[string][2]int16{}, map[string][2]int16{}}
	for _, k := range r.ApiKeys {
		out.Keys[strconv.Itoa(int(k.ApiKey))] = [2]int16{k.MinVersion, k.MaxVersion}
	}
	for _, f := range r.SupportedFeatures {
		out.Supported[f.Name] = [2]int16{f.MinVersion, f.MaxVersion}
	}
	for _, f := range r.FinalizedFeatures {
		out.Finalized[f.Name] = [2]int16{f.MinVersionLevel, f.MaxVersionLevel}
	}
	return out
}

// TestAPIVersionsMatchKafkaInEveryRequestVersion compares with the recorded responses of Kafka 4.2.0, which -real
// records again. Trine may offer less than Kafka. What it does offer must appear in the same request versions, since
// older clients fail on what Kafka hides from them.
func TestAPIVersionsMatchKafkaInEveryRequestVersion(t *testing.T) {
	const versions = 6 // 0 to 4, and one that is too new
	if *realKafka != "" {
		var lines []byte
		for v := range int16(versions) {
			line, _ := json.Marshal(askAPIVersions(t, *realKafka, v))
			lines = append(append(lines, line...), '\n')
		}
		if err := os.WriteFile(recordedAPIVersions, lines, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.ReadFile(recordedAPIVersions)
	if err != nil {
		t.Fatal(err)
	}
	addr := serve(t, Config{}).addr
	newest := askAPIVersions(t, addr, 4)
	if len(newest.Supported) < 4 || len(newest.Finalized) < 4 {
		t.Fatalf("features are missing in version 4: %+v", newest)
	}
	recorded := json.NewDecoder(strings.NewReader(string(file)))
	for v := range int16(versions) {
		var want versionRanges
		if err := recorded.Decode(&want); err != nil || want.Version != v {
			t.Fatalf("no recorded response for version %d: %v", v, err)
		}
		got := askAPIVersions(t, addr, v)
		if got.Error != want.Error {
			t.Errorf("version %d: error %d, want %d", v, got.Error, want.Error)
		}
		compareRanges(t, v, "key", newest.Keys, got.Keys, want.Keys)
		compareRanges(t, v, "supported feature", newest.Supported, got.Supported, want.Supported)
		compareRanges(t, v, "finalized feature", newest.Finalized, got.Finalized, want.Finalized)
	}
}

// compareRanges checks each name that Trine offers in its newest version.
func compareRanges(t *testing.T, version int16, kind string, offered, got, want map[string][2]int16) {
	t.Helper()
	for name := range offered {
		g, has := got[name]
		w, wanted := want[name]
		lowest := w[0]
		if name == "metadata.version" && g[0] >= 7 { // Trine has a single level; 7 is Kafka's lowest
			lowest = g[0]
		}
		if has != wanted || g[0] != lowest || g[1] > w[1] {
			t.Errorf("version %d: %s %s: got %v (present: %v), Kafka has %v (present: %v)", version, kind, name, g, has, w, wanted)
		}
	}
}
