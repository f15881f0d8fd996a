package management

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestListIsEncodedLikeAnyJSON(t *testing.T) {
	var list []object
	for i := range 300 {
		text := "a" + string(rune(i))
		list = append(list, nil, object{text: text, "raw": string([]byte{byte(i)}), "int": -i, "int64": int64(i) << 40, "bool": i%2 == 0,
			"nested": object{"rate": float64(i) / 7, "empty": object{}, "none": nil}, "list": []string{text}})
	}
	var got, want strings.Builder
	writeList(&got, list)
	if err := json.NewEncoder(&want).Encode(list); err != nil || got.String() != want.String() || got.Len() < listChunkBytes {
		t.Errorf("got %s, want %s (%v)", &got, &want, err)
	}
}
