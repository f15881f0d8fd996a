package topology

import (
	"encoding/json"
	"fmt"
	"math"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
)

// hugeNumbers are values that users write for "no limit".
var hugeNumbers = []int64{9_999_999_999_999, 1<<53 - 1, 1e18, math.MaxInt64 - 2000, math.MaxInt64}

func TestPolicyWithHugeNumbersAppliesAfterItIsStored(t *testing.T) {
	const now core.Stamp = 4e12
	for _, n := range hugeNumbers {
		var p Policy
		err := json.Unmarshal(fmt.Appendf(nil, `{"pattern": "q", "definition": {"max-length": %d, "message-ttl": %d}}`, n, n), &p)
		if err != nil {
			t.Fatal(err)
		}
		stored, err := json.Marshal(p)
		if err != nil {
			t.Fatal(err)
		}
		all, label := policies{list: setIn(nil, "/", "p", core.Document{Value: stored})}, Label{Kind: Classic}
		settings := all.effective("/", "q", label).Settings(label)
		if want := min(n, 9e18); settings.LengthMax != want {
			t.Errorf("max-length %d: got the limit %d, want %d", n, settings.LengthMax, want)
		}
		if expiry := core.ExpiresIn(now, settings.TTLMs); expiry < now {
			t.Errorf("message-ttl %d: a message from %d expires at %d", n, now, expiry)
		}
	}
}

func TestHugeConsumerTimeoutDoesNotOverflow(t *testing.T) {
	const decadeMs = 10 * 365 * 24 * 3_600_000
	for _, n := range hugeNumbers {
		withPolicy := Effective{PolicyDefinition: PolicyDefinition{AckTimeout: &n}}
		for source, rules := range map[string]Rules{
			"policy":   withPolicy.rules(Label{}),
			"argument": new(Effective).rules(Label{Arguments: wire.Table(nil).PutInt("x-consumer-timeout", n)}),
		} {
			if rules.AckMs < decadeMs || rules.AckMs > int64(math.MaxInt64/2/core.Millisecond) {
				t.Errorf("%s %d: got %d ms, want at least ten years that fit into a deadline", source, n, rules.AckMs)
			}
		}
	}
}
