package transactions

import (
	"regexp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
	"trine/internal/protocol/kafka/txn/driver"
)

// WriteTxnMarkers handles WriteTxnMarkers, which ends transactions in partitions that this node leads. Operators use it to
// abort a hanging transaction.
func (s *Service) WriteTxnMarkers(r *conn.Request, req *kmsg.WriteTxnMarkersRequest) {
	s.Driver.WriteMarkers(req, func(resp *kmsg.WriteTxnMarkersResponse) { r.Resume(func() { r.Reply(resp) }) })
}

// DescribeTransactions handles DescribeTransactions, which returns the state of transactional IDs that this node coordinates.
func (s *Service) DescribeTransactions(r *conn.Request, req *kmsg.DescribeTransactionsRequest) {
	resp := conn.ResponseTo[*kmsg.DescribeTransactionsResponse](req)
	resp.TransactionStates = make([]kmsg.DescribeTransactionsResponseTransactionState, len(req.TransactionalIDs))
	pending := r.ReplyAfter(resp)
	for i, id := range req.TransactionalIDs {
		state := &resp.TransactionStates[i]
		state.TransactionalID, state.ProducerID, state.ProducerEpoch = id, -1, -1
		if id == "" {
			state.ErrorCode = errcode.InvalidRequest
			continue
		}
		asked := s.Driver.Ask(id, &txn.Describe{}, func(answer any) {
			r.Resume(func() {
				switch d, ok := answer.(txn.Description); {
				case !ok:
					state.ErrorCode = answer.(txn.Answer).Code
				case d.ID == "":
					state.ErrorCode = errcode.TransactionalIDNotFound
				default:
					*state = driver.Shown(&d)
				}
				pending.Done()
			})
		})
		if asked {
			pending.Add(1)
		} else {
			state.ErrorCode = errcode.NotCoordinator
		}
	}
	pending.Done()
}

// ListTransactions handles ListTransactions, which returns the transactional IDs that this node coordinates. A client asks
// every node. Version 1 adds a filter by duration, and version 2 one by regular expression.
func (s *Service) ListTransactions(r *conn.Request, req *kmsg.ListTransactionsRequest) {
	resp := conn.ResponseTo[*kmsg.ListTransactionsResponse](req)
	filter := &txn.List{OverMs: -1}
	if len(req.ProducerIDFilters) > 0 {
		filter.Producers = req.ProducerIDFilters
	}
	if req.Version >= 1 {
		filter.OverMs = req.DurationFilterMillis
	}
	if len(req.StateFilters) > 0 {
		filter.States = []txn.State{} // nil would match all states
	}
	for _, name := range req.StateFilters {
		if state, ok := txn.StateOf(name); ok {
			filter.States = append(filter.States, state)
		} else if !txn.KnownState(name) {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, name)
		}
	}
	if pattern := req.TransactionalIDPattern; pattern != nil && *pattern != "" {
		compiled, err := regexp.Compile("^(?:" + *pattern + ")$")
		if err != nil {
			resp.ErrorCode = errcode.InvalidRegularExpression
			r.Reply(resp)
			return
		}
		filter.Fits = compiled.MatchString
	}
	pending := r.ReplyAfter(resp)
	pending.Add(s.Driver.All(filter, func(answer any) {
		r.Resume(func() {
			found, ok := answer.([]txn.Description)
			if !ok {
				resp.ErrorCode = errcode.CoordinatorLoadInProgress // the only code after which the Java client asks again
			}
			for _, d := range found {
				resp.TransactionStates = append(resp.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
					TransactionalID: d.ID, ProducerID: d.Producer, TransactionState: d.State.String()})
			}
			pending.Done()
		})
	}))
	pending.Done()
}
