//go:build full

package protocols

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"trine/internal/backup/archive"
	"trine/internal/core/wire"
	"trine/internal/front/interop"
	"trine/internal/standby/driver/rules"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
	_ "trine/tests/support/protocols"
)

// metadata returns a cluster's documents and stream definitions by name, and fails for those that no rule lists.
func metadata(t *testing.T, s *site.Site) map[string]string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backup")
	s.Run(t, "backup", "create", path)
	file := nodes.Must(os.Open(path))(t)
	defer file.Close()
	all := map[string]string{}
	nodes.Must(archive.Verify(file, func(_ *archive.Reader, kind archive.Kind, data []byte) (err error) {
		switch kind {
		case archive.KindStream:
			var s archive.Stream
			err = wire.Decode(data, s.Fields)
			d := s.Definition
			d.Labels = interop.Edit(d.Labels, func(f interop.Fields) {
				mode, _, _ := strings.Cut(f.Text("configured"), "@") // the rest identifies the last takeover
				f.Set("configured", mode)
			})
			all["stream "+d.Name] = fmt.Sprintf("id %d on %v: %+v %+v %+v %s", s.ID, d.At, d.Policy, d.Keep, d.Queue, d.Labels)
			if listed, _ := rules.Listed(d.Name); !listed {
				t.Errorf("no rule lists the stream %s", d.Name)
			}
		case archive.KindDocuments:
			var documents archive.Documents
			err = wire.Decode(data, documents.Fields)
			for _, d := range documents.All {
				all["document "+d.Key] = string(d.Value)
				if _, listed := rules.Listed(d.Key); !listed {
					t.Errorf("no rule lists the document %s", d.Key)
				}
			}
		}
		return err
	}))(t)
	return all
}

// expectSameMetadata checks that a switch and a switch back have changed nothing, and have left no broker behind.
func expectSameMetadata(t *testing.T, before, after map[string]string) {
	t.Helper()
	for name, value := range before {
		switch {
		case name == "document kafka/producers", name == "document rocket/numbers": // counters
		case strings.HasPrefix(name, "document rocket/topic/") && !strings.Contains(name, "/first-"): // internal topics grow
		case strings.Contains(after[name], `"order"`): // consistentHashing checks these bindings
		case after[name] != value:
			t.Errorf("%s has changed:\nfrom %s\nto   %s", name, value, after[name])
		}
	}
	for name, value := range after {
		if strings.HasPrefix(name, "document rocket/group/") && before[name] == "" {
			t.Errorf("%s has appeared: %s", name, value)
		}
	}
}
