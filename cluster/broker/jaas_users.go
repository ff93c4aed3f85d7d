package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"cordwood/cluster/loop"
	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport/api"
	"cordwood/transport/dialect"
)

// jaasPollInterval is how often a node looks whether the users of its JAAS entries are stored.
const jaasPollInterval = 250 * time.Millisecond

// storeJAASUsers returns once the cluster has had each user of Options.JAAS with its password. Only the controller can store them.
func (b *Broker) storeJAASUsers(ctx context.Context) {
	defer b.jaasStored.Store(true)
	if b.opt.JAAS == nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(b.opt.JAAS.Passwords)) {
		b.storeJAASUser(ctx, name, b.opt.JAAS.Passwords[name])
	}
}

func (b *Broker) storeJAASUser(ctx context.Context, name, password string) {
	var compared *access.User // hashing is slow, so it is repeated only after a change
	wrong := func(c access.Credential) bool { return !c.Proves(password) }
	limiter := loop.NewLogLimiter(time.Minute)
	for ; ctx.Err() == nil; loop.Sleep(ctx, jaasPollInterval) {
		image := b.controller.Image()
		if !b.registered.Load() || image.Level() < metadata.AccessLevel { // until then, the image may be old
			continue
		}
		user := image.User(name)
		changed := user != nil && user != compared
		if changed && len(user.Credentials) > 0 && !slices.ContainsFunc(user.Credentials, wrong) {
			return
		}
		compared = user
		if !b.controller.IsController() {
			continue
		}
		err := b.proposeUser(ctx, name, password)
		if err == nil {
			return
		}
		if suppressed, ok := limiter.Pass(name, time.Now()); ok {
			b.log.Warn("failed to store a user of the JAAS configuration: retrying", "user", name, "err", err, "suppressed", suppressed)
		}
	}
}

func (b *Broker) proposeUser(ctx context.Context, name, password string) error {
	const super = false
	cmd, err := api.NewUser(name, password, super)
	if err != nil {
		return err
	}
	result, err := b.controller.Propose(ctx, cmd)
	if err := errors.Join(err, result.Err, errors.Join(result.Items...)); err != nil {
		return err
	}
	b.log.Info("stored a user of the JAAS configuration", "user", name)
	if b.audit != nil {
		b.audit.Note(dialect.AuditRecord{
			Principal: fmt.Sprintf("Node:%d", b.cfg.Node.ID), API: "JAAS", Action: "set password of",
			Resource: dialect.AuditResource{Type: "user", Name: name}, Outcome: dialect.AuditDone,
		})
	}
	return nil
}
