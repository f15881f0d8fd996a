package auditlog

import (
	"context"
	"iter"

	"trine/internal/front/audit"
)

// Records is a sequence of records, newest first. It ends after an error. The order is approximate, because a record can
// be stored later than a newer one.
type Records = iter.Seq2[*audit.Record, error]

// ExportFiles returns all matches in this node's files. It ignores q.Max, and does not keep the records in memory.
func (s *Store) ExportFiles(ctx context.Context, q Query) Records { return s.export(ctx, "file", q) }

// ExportStreams is like ExportFiles, for the records of all nodes in the streams.
func (s *Store) ExportStreams(ctx context.Context, q Query) Records {
	return s.export(ctx, "stream", q)
}

func (s *Store) export(ctx context.Context, kind string, q Query) Records {
	var parts []Records
	for _, out := range s.outputs {
		if out.kind == kind && q.includes(out.class) {
			parts = append(parts, func(yield func(*audit.Record, error) bool) {
				one := &search{Query: q, yield: func(r *audit.Record) bool { return yield(r, nil) }}
				if err := out.scan(ctx, one); err != nil && !one.done {
					yield(nil, err)
				}
			})
		}
	}
	return Merge(parts)
}

// Merge combines sequences into one.
func Merge(parts []Records) Records {
	return func(yield func(*audit.Record, error) bool) {
		heads, pull := make([]*audit.Record, len(parts)), make([]func() (*audit.Record, error, bool), len(parts))
		advance := func(i int) (ok bool) {
			var err error
			if heads[i], err, _ = pull[i](); err != nil {
				yield(nil, err)
			}
			return err == nil
		}
		for i, part := range parts {
			var stop func()
			pull[i], stop = iter.Pull2(part)
			defer stop()
			if !advance(i) {
				return
			}
		}
		for {
			newest := -1
			for i, r := range heads {
				if r != nil && (newest < 0 || r.Time.After(heads[newest].Time)) {
					newest = i
				}
			}
			if newest < 0 || !yield(heads[newest], nil) || !advance(newest) {
				return
			}
		}
	}
}
