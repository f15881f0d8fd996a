package management

import (
	"net/http"

	"trine/internal/core"
	"trine/internal/front/httpjson"
)

// What requests say, by shorter names.
type (
	object  = Object
	trouble = Trouble
)

var (
	called       = Called
	notFound     = NotFound
	bad          = Bad
	fromBroker   = FromBroker
	fromChannel  = FromChannel
	text         = Text
	flag         = Flag
	number       = Number
	table        = Table
	fieldsOf     = FieldsOf
	propertiesOf = PropertiesOf
	erlang       = Erlang
)

// body reads what a request sends: a JSON object, or nothing. All keys must be there.
func (c *call) body(keys ...string) (object, error) { return Read(c.Body, keys...) }

// unsure is the answer where the cluster could not be asked.
func unsure(err error) error {
	switch core.KindOf(err) {
	case core.NotExist:
		return errNone
	case core.Invalid:
		return bad(err.Error())
	}
	return called(http.StatusServiceUnavailable, "service_unavailable", httpjson.Message(err))
}
