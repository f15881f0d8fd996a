package settings

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const throttledReplicas = "leader.replication.throttled.replicas"

// Release 0.13.0 stored values of any length.
func TestStoredValueThatIsTooLongForAResponseIsShownAsNull(t *testing.T) {
	written := map[string]string{throttledReplicas: strings.Repeat("0:1,", 10_000) + "0:1"}
	configs := broker(t, nil, nil).ShowTopic(written, Asked{Names: []string{throttledReplicas}, Synonyms: true})
	resp := kmsg.DescribeConfigsResponse{Version: 4, Resources: []kmsg.DescribeConfigsResponseResource{{Configs: configs}}}
	if resp.AppendTo(nil) == nil {
		t.Fatal("the response cannot be encoded")
	}
	if configs[0].Value != nil || configs[0].IsDefault {
		t.Errorf("got %+v, want a null value that is not the default", configs[0])
	}
}

func TestAppendCannotMakeAValueTooLongForAResponse(t *testing.T) {
	for size, accepted := range map[int]bool{32_763: true, 32_764: false} {
		edit := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: throttledReplicas, Op: kmsg.IncrementalAlterConfigOpAppend,
			Value: new("0:1")}
		written := map[string]string{throttledReplicas: strings.Repeat("x", size)}
		if _, err := Edited(written, []kmsg.IncrementalAlterConfigsRequestResourceConfig{edit}, false); (err == nil) != accepted {
			t.Errorf("appending 4 bytes to %d: got error %v, want accepted %t", size, err, accepted)
		}
	}
}
