package proxy

import (
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"trine/internal/protocol/rocketmq/proxy/v2"
)

func TestEveryClientSettingIsImplementedOrDocumentedAsWithoutEffect(t *testing.T) {
	implemented := []string{"client_type", "request_timeout", "user_agent", "publishing", "topics", "subscription", "group", "subscriptions"}
	page, err := os.ReadFile("../../../../docs/rocketmq/COMPATIBILITY.md")
	if err != nil {
		t.Fatal(err)
	}
	_, ignored, _ := strings.Cut(string(page), "## Settings without effect")
	for _, m := range []proto.Message{&v2.Settings{}, &v2.Publishing{}, &v2.Subscription{}} {
		fields := m.ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			if name := string(fields.Get(i).Name()); !slices.Contains(implemented, name) && !strings.Contains(ignored, "`"+name+"`") {
				t.Errorf("%s is neither implemented nor documented as without effect", name)
			}
		}
	}
}
