package acl

import (
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

func formatNeeds(needs []auth.Need) string {
	var texts []string
	for _, n := range needs {
		texts = append(texts, strings.TrimSpace(n.Op.ACLName()+" "+n.Resource.Type.ACLName()+" "+n.Resource.Name))
	}
	return strings.Join(texts, ", ")
}

func TestOtherInterfacesAlwaysNeedAPermission(t *testing.T) {
	for topic, want := range map[string]string{"t": "write topic t", "%RETRY%g": "read group g", "": "alter cluster",
		"%RETRY%": "alter cluster", "RMQ_SYS_TRACE_TOPIC": "alter cluster"} {
		if got := formatNeeds(Needs(auth.Queue, topic, auth.Write)); got != want {
			t.Errorf("writing to %q needs %q, want %q", topic, got, want)
		}
	}
}

var userAdminCodes = []int{wire.CreateUser, wire.UpdateUser, wire.DeleteUser, wire.CreateACL, wire.UpdateACL, wire.DeleteACL,
	wire.UpdateAccess, wire.DeleteAccess, wire.UpdateWhiteAddrs}
