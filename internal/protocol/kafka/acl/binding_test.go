package acl

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"trine/internal/service/auth"
)

// TestABindingComesBackFromItsRule: whatever Kafka's tools can say.
func TestABindingComesBackFromItsRule(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := binding{
			kind:       kmsg.ACLResourceType(rapid.Int8Range(2, 7).Draw(t, "kind")),
			name:       rapid.SampledFrom([]string{"*", "a", "User:x", "kafka-cluster"}).Draw(t, "name"),
			pattern:    kmsg.ACLResourcePatternType(rapid.Int8Range(3, 4).Draw(t, "pattern")),
			principal:  rapid.SampledFrom([]string{"User:*", "User:ann", "User:ANONYMOUS", "User:CN=a,O=b"}).Draw(t, "who"),
			host:       rapid.SampledFrom([]string{"*", "10.0.0.1", "::1"}).Draw(t, "host"),
			op:         kmsg.ACLOperation(rapid.Int8Range(2, 14).Draw(t, "op")),
			permission: kmsg.ACLPermissionType(rapid.Int8Range(2, 3).Draw(t, "permission")),
		}
		r, wrong := b.rule()
		if wrong != "" {
			if b.kind != kmsg.ACLResourceTypeCluster {
				t.Fatalf("%+v: %s", b, wrong)
			}
			return
		}
		if _, err := auth.PutACL(r); err != nil {
			t.Fatal(err)
		}
		a, _ := auth.ACLOf(r)
		if back, ok := bound(&a); !ok || back != b {
			t.Fatalf("%+v comes back as %+v", b, back)
		}
	})
}
