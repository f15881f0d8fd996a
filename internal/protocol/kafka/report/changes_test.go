package report

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/audit"
)

func TestHugeRequestHasALimitedNumberOfAuditRecords(t *testing.T) {
	changes := DeleteGroups(&kmsg.DeleteGroupsRequest{Groups: make([]string, audit.MaxObjectsPerRequest+7)})
	if n := len(changes); n != audit.MaxObjectsPerRequest+1 || changes[n-1].Details["omitted"] != "7" {
		t.Errorf("got %d changes, the last of which is %+v", n, changes[n-1])
	}
}
