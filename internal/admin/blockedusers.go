package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"trine/internal/admin/acls"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
	"trine/internal/util/english"
)

// BlockedUsers is the response to GET /blocked-users.
type BlockedUsers struct {
	Items []auth.BlockedUser `json:"items"`
}

// BlockResult is the response to PUT /blocked-users/NAME.
type BlockResult struct {
	Name string `json:"name"`
	// Connections is the number that the user had on the nodes that answered. It is nil if they could not be counted.
	Connections *int           `json:"connections,omitempty"`
	Jobs        []protocol.Job `json:"jobs"`
	Next        []string       `json:"next"` // what the operator must still do
	// Warnings explain why the name probably does not select the intended user.
	Warnings []string `json:"warnings,omitempty"`
}

// ListJobs implements protocol.HTTP. Call it before Begin.
func (a *Admin) ListJobs(of func(user string) []protocol.Job) { a.jobs = append(a.jobs, of) }

func (a *Admin) routeBlockedUsers() {
	a.Route(
		httpjson.Read(spec("GET blocked-users", httpjson.Administrator, "List the blocked names"), a.blockedUsers),
		httpjson.Change(spec("PUT blocked-users/{name}", httpjson.Administrator, "Block a name, and close its connections"), a.planBlock),
		httpjson.Change(spec("DELETE blocked-users/{name}", httpjson.Administrator, "Remove a block"),
			func(r *httpjson.Request, _, _ httpjson.None) (*operation.Op[httpjson.None], error) {
				op := new(operation.Op[httpjson.None])
				return op, acls.PlanUnblock(&op.Steps, a.side.Load().gate, r.PathValue("name"))
			}),
	)
}

type blockedUsersQuery struct {
	User string `query:"user" doc:"list only the blocks that apply to this local user"`
}

func (a *Admin) blockedUsers(_ *httpjson.Request, q blockedUsersQuery) (BlockedUsers, error) {
	all := append([]auth.BlockedUser{}, a.side.Load().gate.Snapshot().BlockedUsers()...)
	return BlockedUsers{slices.DeleteFunc(all, func(b auth.BlockedUser) bool { return q.User != "" && !auth.NameMatches(b.Name, "", q.User) })}, nil
}

// countWaitMax limits how long counting a user's connections may delay the block.
const countWaitMax = time.Second

func (a *Admin) planBlock(r *httpjson.Request, _, _ httpjson.None) (*operation.Op[BlockResult], error) {
	c := a.side.Load()
	op := &operation.Op[BlockResult]{Result: BlockResult{Name: r.PathValue("name")}}
	result := &op.Result
	if err := acls.PlanBlock(&op.Steps, c.gate, result.Name, r.Caller); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), countWaitMax)
	defer cancel()
	if clients, err := c.survey.ClientsNow(ctx); err == nil {
		result.Connections = new(0)
		for i := range clients.Items {
			if clients.Items[i].HasUser(result.Name) {
				*result.Connections++
			}
		}
	}
	op.Add(func(context.Context) error {
		result.Jobs = a.jobsOf(result.Name)
		result.Next = stepsAfterBlock(c.gate, c.Cluster(), result)
		if warning := blockWarning(c.gate, result.Name, result.Connections != nil && *result.Connections > 0); warning != "" {
			result.Warnings = []string{warning}
		}
		return nil
	})
	return op, nil
}

func (a *Admin) jobsOf(name string) []protocol.Job {
	jobs := []protocol.Job{}
	for _, list := range a.jobs {
		jobs = append(jobs, list(name)...)
	}
	if a.links == nil {
		return jobs
	}
	for _, link := range a.links.List("") {
		if link.Creator == "" {
			jobs = append(jobs, protocol.Job{Kind: "link", Name: link.Name, Reason: "its creator is not recorded; keeps running"})
		} else if auth.NameMatches(name, link.CreatorBackend, link.Creator) {
			jobs = append(jobs, protocol.Job{Kind: "link", Name: link.Name, Reason: "created by the user; keeps running"})
		}
	}
	return jobs
}

func stepsAfterBlock(g *auth.Gate, c front.Cluster, b *BlockResult) (steps []string) {
	var unreachable []core.NodeID
	for _, n := range c.Nodes() {
		if !n.Self && !n.Witness && !n.Reachable() {
			unreachable = append(unreachable, n.Node)
		}
	}
	if len(unreachable) > 0 {
		steps = append(steps, fmt.Sprintf("Restore or stop %s. An unreachable node applies the block when it rejoins the cluster.",
			english.Nodes(unreachable)))
	}
	if len(b.Jobs) > 0 {
		steps = append(steps, "Delete the listed shovels, upstreams and links, or start them as another user and replace their credentials.")
	}
	accounts := g.Snapshot().Accounts()
	if i := slices.IndexFunc(accounts, func(a auth.Account) bool { return auth.NameMatches(b.Name, "", a.Name) }); i >= 0 {
		steps = append(steps, fmt.Sprintf("Delete the local user %q, or change its password.", accounts[i].Name))
	}
	if g.UsesBackend(auth.LDAPBackend) {
		steps = append(steps, "Disable the account in the directory. If it has other login names, block those too.")
	}
	if g.UsesBackend(auth.HTTPBackend) {
		steps = append(steps, "Remove the user from the HTTP authentication service.")
	}
	if g.OAuth() != nil {
		steps = append(steps, "Disable the account at the identity provider, and keep the block until its tokens have expired.")
	}
	return append(steps, "Change the passwords of shared accounts that the user knows, and check for users that the user has created.")
}

// enforceBlocks closes this node's connections and HTTP requests of blocked users, now and after each new block, until
// ctx ends. The returned channel is closed when it has stopped.
func (a *Admin) enforceBlocks(ctx context.Context, g *auth.Gate) <-chan struct{} {
	due, stopped := make(chan struct{}, 1), make(chan struct{})
	due <- struct{}{} // the listeners are already open
	g.OnBlock(func() {
		select {
		case due <- struct{}{}:
		default:
		}
	})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-ctx.Done():
				return
			case <-due:
			}
			s := g.Snapshot()
			a.requests.AbortBlocked(s)
			blocked := func(c *socket.Client) bool { return s.Blocked(auth.BackendOf(c.AuthBackend, c.OAuth), c.User) }
			if n := a.roster.Evict(blocked, string(auth.IsBlocked)); n > 0 {
				a.log.Info("closed the connections of blocked users", "connections", n)
			}
		}
	}()
	return stopped
}
