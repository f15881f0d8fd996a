package filter

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/wire"
)

// sqlFilterKey is the only key under which an SQL filter is recognized. Other filters may have any key.
const sqlFilterKey = "sql-filter"

// Capabilities returns the capabilities that a link from a stream offers.
func Capabilities() []string { return []string{"AMQP_FILTEX_PROP_V1_0", "AMQP_FILTEX_SQL_V1_0"} }

// Set contains the filters of a link.
type Set struct {
	// Effective is the encoded map of the filters in force, for the reply to attach. It is nil if there are none.
	Effective []byte
	// Arguments contains the consumer arguments x-stream-offset, x-stream-filter and x-stream-match-unfiltered.
	Arguments wire.Table
	// Expression selects messages by their properties. It is nil if there is no such filter.
	Expression *Expression
	// Ignored explains why a filter was left out. It is nil if all filters are in force.
	Ignored error

	// Unapplied explains why a filter was left out that selects messages by their content. A link with such a filter must
	// be refused, because few clients check Effective.
	Unapplied error

	expressions []encoding.Descriptor // the filters that Expression contains
}

// Parse reads the encoded filter map of a source, which may be empty or null. As the standard requires, it leaves out
// filters that are unknown or invalid, and the client finds out from [Set.Effective]. The result does not refer to
// filterSet.
func Parse(filterSet []byte) (s Set) {
	if len(filterSet) == 0 {
		return s
	}
	filters, _, err := encoding.Cut(filterSet)
	if err == nil {
		err = filters.Validate()
	}
	if err != nil {
		return Set{Ignored: err}
	}
	var entries [][2]encoding.Value
	for key, filter := range filters.Pairs {
		entries = append(entries, [2]encoding.Value{key, filter})
	}
	effective, start := encoding.BeginCompound(nil)
	count := 0
	for _, entry := range slices.Backward(entries) { // as in RabbitMQ, the last of two conflicting filters applies
		key, filter := entry[0], entry[1]
		if err := s.add(key, filter); err == nil {
			effective = encoding.AppendValue(encoding.AppendValue(effective, key), filter)
			count++
		} else {
			name, _ := key.Text()
			err = fmt.Errorf("filter %.40q: %w", name, err)
			if s.Ignored = cmp.Or(s.Ignored, err); selects(filter) {
				s.Unapplied = cmp.Or(s.Unapplied, err)
			}
		}
	}
	if count > 0 {
		s.Effective = encoding.EndMap(effective, start, count)
	}
	return s
}

// jmsSelectorCode is the numeric form of the descriptor apache.org:selector-filter:string.
const jmsSelectorCode = 0x0000468C_00000004

func isJMSSelector(filter encoding.Value) bool {
	descriptor, _ := filter.Described()
	code, _ := descriptor.Uint()
	return code == jmsSelectorCode || descriptor.Is("apache.org:selector-filter:string")
}

// selects reports whether a filter asks for messages with certain properties. An empty one matches all messages.
func selects(filter encoding.Value) bool {
	_, content := filter.Described()
	switch code := filter.Descriptor(); {
	case isJMSSelector(filter) || code == encoding.SQLFilter:
		text, _ := content.Text()
		return len(bytes.TrimSpace(text)) > 0
	case code == encoding.PropertiesFilter || code == encoding.ApplicationPropertiesFilter:
		for range content.Pairs {
			return true
		}
	}
	return false
}

func (s *Set) add(key, filter encoding.Value) error {
	descriptor, content := filter.Described()
	switch code := filter.Descriptor(); {
	case key.Type() != encoding.TypeSymbol:
		return errors.New("the key must be a symbol")
	case descriptor.Is("rabbitmq:stream-offset-spec"):
		return s.addArgument("x-stream-offset", offsetArgument, content)
	case descriptor.Is("rabbitmq:stream-filter"):
		return s.addArgument("x-stream-filter", valuesArgument, content)
	case descriptor.Is("rabbitmq:stream-match-unfiltered"):
		return s.addArgument("x-stream-match-unfiltered", boolArgument, content)
	case isJMSSelector(filter):
		return errors.New("JMS selectors are not supported")
	case key.Is(sqlFilterKey) != (code == encoding.SQLFilter):
		return fmt.Errorf("the key %q and the descriptor amqp:sql-filter must be used together", sqlFilterKey)
	case code == encoding.SQLFilter:
		return s.addSQL(content)
	case code == encoding.PropertiesFilter || code == encoding.ApplicationPropertiesFilter:
		return s.addProperties(filter)
	}
	return errors.New("unknown or missing descriptor")
}

var (
	errDuplicate = errors.New("the link already has a filter of this type")
	errCombined  = errors.New("an SQL filter cannot be combined with another SQL or property filter")
)

func (s *Set) addSQL(content encoding.Value) (err error) {
	if s.Expression != nil {
		return errCombined
	}
	if content.Type() != encoding.TypeString {
		return fmt.Errorf("expected a string, found %s", content.Type())
	}
	sql, _ := content.Text()
	if s.Expression, err = compileSQL(string(sql)); err == nil {
		s.expressions = append(s.expressions, encoding.SQLFilter)
	}
	return err
}

func (s *Set) addProperties(filter encoding.Value) error {
	switch {
	case slices.Contains(s.expressions, encoding.SQLFilter):
		return errCombined
	case slices.Contains(s.expressions, filter.Descriptor()):
		return errDuplicate
	}
	// Compile it on its own first, so that an invalid filter adds no fields to the expression.
	if _, err := new(Expression).compileProperties(filter); err != nil {
		return err
	}
	if s.Expression == nil {
		s.Expression = &Expression{root: apply(opAnd)}
	}
	all, err := s.Expression.compileProperties(filter)
	s.Expression.root.operands = append(s.Expression.root.operands, all)
	s.expressions = append(s.expressions, filter.Descriptor())
	return err
}

// An argumentFunc appends a filter's content to a table. It returns nil if the content has the wrong type.
type argumentFunc func(t wire.Table, name string, content encoding.Value) wire.Table

func (s *Set) addArgument(name string, put argumentFunc, content encoding.Value) error {
	if _, ok := s.Arguments.Get(name); ok {
		return errDuplicate
	}
	arguments := put(s.Arguments, name, content)
	if arguments == nil {
		return fmt.Errorf("invalid value of type %s", content.Type())
	}
	s.Arguments = arguments
	return nil
}

func offsetArgument(t wire.Table, name string, content encoding.Value) wire.Table {
	if ms, ok := content.Timestamp(); ok {
		return t.PutTime(name, max(ms, 0)/1000)
	}
	if spec, ok := content.Text(); ok {
		return t.PutString(name, string(spec))
	}
	if offset, ok := content.Int(); ok && offset >= 0 {
		return t.PutInt(name, offset)
	}
	return nil
}

func valuesArgument(t wire.Table, name string, content encoding.Value) wire.Table {
	if content.Type() != encoding.TypeString && content.Type() != encoding.TypeList {
		return nil
	}
	var values wire.Array
	for item := range content.Items {
		if b, _ := item.Text(); item.Type() == encoding.TypeString {
			values = values.PutString(string(b))
		}
	}
	return t.PutArray(name, values)
}

func boolArgument(t wire.Table, name string, content encoding.Value) wire.Table {
	if b, ok := content.Bool(); ok {
		return t.PutBool(name, b)
	}
	return nil
}
