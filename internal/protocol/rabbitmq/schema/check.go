package schema

import (
	"cmp"
	"errors"
	"fmt"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/auth"
)

// CheckDefinitions returns the first error for which every cluster rejects a definitions file. See also CheckEntries.
func CheckDefinitions(file []byte) error {
	o, err := Parse(file)
	if err != nil {
		return err
	}
	if _, err = decode(o, "", operations.Startup); err != nil {
		return errors.New(apijson.Reason(err))
	}
	return nil
}

// CheckEntries returns the first entry of a definitions file that cannot be created, as far as that is known without
// a cluster. It does not resolve references between objects. An import skips existing queues and exchanges, so it can
// accept a file that fails here.
func CheckEntries(file []byte) error {
	o, err := Parse(file)
	if err != nil {
		return err
	}
	d, queueTypes := decoder{origin: operations.Startup, algorithm: hashedBy(o)}, map[string]string{} // Sections lists vhosts before queues
	err = d.each(o, func(section string, i int, e object) error {
		entry, err := d.entry(section, e)
		if err == nil {
			err = checkEntry(entry, queueTypes)
		}
		if err != nil {
			name := cmp.Or(apijson.Text(e, "name"), apijson.Text(e, "user"), apijson.Text(e, "source"))
			return fmt.Errorf("entry %d of section %q (%q): %s", i+1, section, name, apijson.Reason(err))
		}
		return nil
	})
	if err != nil {
		return errors.New(apijson.Reason(err))
	}
	return nil
}

// checkEntry validates one entry, and records the default queue type of a virtual host in queueTypes.
func checkEntry(entry operations.Entry, queueTypes map[string]string) (err error) {
	switch e := entry.(type) {
	case operations.User:
		e.Password = "" // any is valid, and hashing is slow
		_, err = e.Change(&auth.Snapshot{})
	case operations.VHost:
		queueTypes[e.Name] = e.QueueType
	case operations.Permission:
		_, err = auth.Permit(e.User, e.VHost, auth.Permission{Configure: *e.Configure, Write: *e.Write, Read: *e.Read})
	case operations.TopicPermission:
		_, err = auth.PermitTopic(auth.Topic{User: e.User, Tenant: e.VHost, Exchange: e.Exchange, Write: *e.Write, Read: *e.Read})
	case operations.Exchange:
		err = e.Check()
	case operations.Queue: // if the default type depends on the cluster, any will do
		for _, candidate := range operations.QueueTypes {
			_, _, refusal := e.Declaration(cmp.Or(queueTypes[e.VHost], candidate))
			if refusal == nil {
				return nil
			}
			err = cmp.Or(err, refusal)
		}
	}
	return err
}
