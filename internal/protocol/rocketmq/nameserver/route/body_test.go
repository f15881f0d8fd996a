package route

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"hash/crc32"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
)

// recorded gives the frame by which a real broker registered. The one of 4.9.7 ran with
// compressedRegister=true.
func recorded(t testing.TB, version string) []byte {
	t.Helper()
	b, err := os.ReadFile("testdata/register-" + version)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestWhatRealBrokersRegisterIsRead(t *testing.T) {
	for version, topics := range map[string]int{"4.9.7": 8, "5.3.3": 13} {
		var c wire.Command
		if err := c.Parse(recorded(t, version)); err != nil {
			t.Fatal(err)
		}
		r, err := Read(&c)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Topics["TBW102"]; got.Read != 8 || got.Write != 8 || got.Perm != 7 || got.Name != "TBW102" {
			t.Errorf("%s: TBW102 is %+v", version, got)
		}
		if len(r.Topics) != topics || r.Version.Stamp == 0 || (r.Acting != nil) != (version == "5.3.3") ||
			r.Cluster != "real" || r.HA != "127.0.61.10:20912" {
			t.Errorf("%s: %d topics, %+v", version, len(r.Topics), r)
		}
		c.Body[len(c.Body)/2]++
		if _, err := Read(&c); err == nil || !strings.Contains(err.Error(), "crc32 not match") {
			t.Errorf("a flipped byte is answered with %v", err)
		}
	}
}

func TestARegistrationIsReadAsItWasWritten(t *testing.T) {
	r := registered("a", 1, "m", 7, "T")
	r.Topics["T"] = Topic{Name: "T", Read: 1, Write: 2, Perm: 6, SysFlag: 3, Order: true, Filter: "SINGLE_TAG",
		Attributes: map[string]string{"+message.type": "FIFO"}}
	body, sum := r.Body()
	got, err := Read(request(body, "bodyCrc32", strconv.FormatInt(sum, 10)))
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got.Topics, r.Topics) || got.Version != r.Version {
		t.Errorf("%+v became %+v", r, got)
	}
}

func request(body []byte, more ...string) *wire.Command {
	c := &wire.Command{Version: wire.ProtocolVersion, Body: body}
	all := append([]string{"clusterName", "c", "brokerName", "a", "brokerAddr", "m", "brokerId", "1"}, more...)
	for i := 0; i < len(all); i += 2 {
		c.Fields = append(c.Fields, wire.Field{Key: []byte(all[i]), Value: []byte(all[i+1])})
	}
	return c
}

func TestCompressedRegistrationHasMappingsFromRelease5On(t *testing.T) {
	const release500 = 413
	text := func(b []byte, s string) []byte { return append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...) }
	plain := text(binary.BigEndian.AppendUint32(text(nil, "{}"), 0), "[]") // the data version, no topics and no filter servers
	plain = text(binary.BigEndian.AppendUint32(plain, 1), `{"topic":"T"}`)
	var b bytes.Buffer
	z := zlib.NewWriter(&b)
	_, _ = z.Write(plain)
	z.Close()
	for version := range 2 * wire.ProtocolVersion {
		c := request(b.Bytes(), "compressed", "true")
		c.Version = version
		if r, err := Read(c); err != nil || (r.Mappings["T"] != nil) != (version >= release500) {
			t.Fatalf("version %d: got %+v and error %v", version, r, err)
		}
	}
}

func TestALengthInACompressedBodyIsNotBelieved(t *testing.T) {
	var b bytes.Buffer
	z := zlib.NewWriter(&b)
	_, _ = z.Write(binary.BigEndian.AppendUint32(nil, 1<<31-1))
	z.Close()
	var err error
	if n := testing.AllocsPerRun(1, func() { _, err = Read(request(b.Bytes(), "compressed", "true")) }); n > 200 {
		t.Errorf("%v allocations", n)
	}
	if err == nil {
		t.Error("2 GiB of nothing were read")
	}
}

func FuzzRead(f *testing.F) {
	for _, version := range []string{"4.9.7", "5.3.3"} {
		var c wire.Command
		if err := c.Parse(recorded(f, version)); err != nil {
			f.Fatal(err)
		}
		f.Add(c.Body, c.Bool("compressed"))
	}
	f.Fuzz(func(t *testing.T, body []byte, compressed bool) {
		c := request(body, "compressed", strconv.FormatBool(compressed))
		c.Fields = append(c.Fields, wire.Field{Key: []byte("bodyCrc32"),
			Value: strconv.AppendUint(nil, uint64(crc32.ChecksumIEEE(body)&0x7FFFFFFF), 10)})
		r, err := Read(c)
		if err != nil {
			return
		}
		var table Table
		if _, err := table.Register(0, 1, r); err == nil {
			var to wire.Route
			for topic := range r.Topics {
				table.AddTo(&to, topic)
			}
		}
	})
}
