package management

import "trine/internal/protocol/rabbitmq/wire"

func (r *request) putExchange() (err error) {
	m := &wire.ExchangeDeclare{Type: "direct", Durable: true}
	if m.Exchange, err = r.name(); err != nil {
		return err
	}
	err = r.decodeBody(fields{"type": &m.Type, "durable": &m.Durable, "auto_delete": &m.AutoDelete,
		"internal": &m.Internal, "arguments": &m.Arguments})
	if err != nil {
		return err
	}
	r.channel.DeclareExchange(m, r.finish)
	return nil
}

func (r *request) deleteExchange() error {
	name, err := r.name()
	if err != nil {
		return err
	}
	if err := r.checkNotReserved("exchange", name); err != nil {
		return err
	}
	r.channel.DeleteExchange(name, false, r.finish)
	return nil
}
