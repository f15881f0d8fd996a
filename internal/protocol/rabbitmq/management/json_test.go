package management

import (
	"bytes"
	"encoding/json"
	"net/http"
	"testing"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/auth"
)

func TestTablesComeBackAsTheyWere(t *testing.T) {
	const text = `{"a":[1,"x",null,true,{"y":{}}],"b":-9007199254740993,"c":1.5,"d":""}`
	o, err := apijson.Read(bytes.NewReader([]byte(text)), "a", "d")
	if err != nil {
		t.Fatal(err)
	}
	table, err := apijson.Table(o)
	if err != nil {
		t.Fatal(err)
	}
	if b, err := json.Marshal(table.Any()); err != nil || string(b) != text {
		t.Errorf("%s, %v", b, err)
	}
	if _, err := apijson.Read(bytes.NewReader([]byte(text)), "a", "e"); err == nil ||
		err.(*apijson.Error).Status != http.StatusBadRequest {
		t.Errorf("a key is missing: %v", err)
	}
}

// FuzzRequest: whatever a request says of users, permissions and arguments, it is taken or
// refused with a 400.
func FuzzRequest(f *testing.F) {
	f.Add([]byte(`{"password":"x","tags":"a, b","limits":{"max-channels":3}}`))
	f.Add([]byte(`{"password_hash":"AAAAAAmpGNWh","hashing_algorithm":"rabbit_password_hashing_md5","tags":["a"]}`))
	f.Add([]byte(`{"configure":"^a","write":"(","read":".*","exchange":"x"}`))
	f.Add([]byte(`{"a":[[[[{}]]]],"b":1e999,"c":"\u0000"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		o, err := apijson.Read(bytes.NewReader(b))
		check := func(err error) {
			if e, is := err.(*apijson.Error); err != nil && (!is || e.Status != http.StatusBadRequest) {
				t.Fatalf("%v", err)
			}
		}
		check(err)
		if err != nil {
			return
		}
		u, err := operations.DecodeUser("ann", o, auth.Algorithms[0])
		if err == nil && u.Password == "" { // hashing is slow
			_, err = u.Change(new(auth.Snapshot))
		}
		check(err)
		_, err = operations.DecodePermission("ann", "/", o, operations.Replace)
		check(err)
		_, err = operations.DecodeTopicPermission("ann", "/", o, operations.Replace)
		check(err)
		_, err = apijson.Table(o)
		check(err)
		_, _ = fieldsOf(o)
		_ = apijson.Erlang(o)
	})
}
