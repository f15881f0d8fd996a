package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/tests/support/inventory"
)

func TestEveryRequestVersionIsServedOrListedAsUnsupported(t *testing.T) {
	announced := map[int16]kmsg.ApiVersionsResponseApiKey{}
	for _, api := range ask[*kmsg.ApiVersionsResponse](newPeer(t, Config{}), kmsg.NewPtrApiVersionsRequest(), 0).ApiKeys {
		announced[api.ApiKey] = api
	}
	highest := map[int16]int16{}
	inventory.Check(t, "testdata/inventory/requests.txt", func(entry string) bool {
		var key, first, last int16
		_, err := fmt.Sscanf(entry, "%d %s %d-%d", &key, new(string), &first, &last)
		if err != nil {
			t.Fatalf("%s: %v", entry, err)
		}
		api, known := announced[key]
		if !known || first < api.MinVersion || last > api.MaxVersion {
			return false
		}
		highest[key] = max(highest[key], last)
		return t.Run(entry, func(t *testing.T) {
			for version := first; version <= last; version++ {
				request := kmsg.RequestForKey(key)
				if produce, ok := request.(*kmsg.ProduceRequest); ok {
					produce.Acks = 1 // 0 gets no response
				}
				ask[kmsg.Response](newPeer(t, Config{}), request, version)
			}
		})
	})
	for key, api := range announced {
		if version, listed := highest[key]; !listed || version != api.MaxVersion {
			t.Errorf("%s version %d is announced, but not listed as served", kmsg.NameForKey(key), api.MaxVersion)
		}
	}
}
