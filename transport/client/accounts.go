package client

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport/dialect"
)

// Account is a user with SASL credentials or super user status.
type Account = dialect.Account

// Accounts returns all users, sorted by name. Apache Kafka does not report super users.
func (c *Client) Accounts(ctx context.Context) ([]Account, error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	req.UnknownTags.Set(dialect.TagAccounts, nil)
	resp, err := req.RequestWith(ctx, c.anyBroker())
	if err != nil {
		return nil, err
	}
	if err := Refused("", resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	if body, ok := dialect.Field(&resp.UnknownTags, dialect.TagAccounts); ok {
		return dialect.DecodeAccounts(body)
	}
	all := []Account{}
	for i := range resp.Results {
		r := &resp.Results[i]
		a := Account{Name: r.User}
		for _, info := range r.CredentialInfos {
			a.Mechanisms = append(a.Mechanisms, access.Mechanism(info.Mechanism).String())
		}
		all = append(all, a)
	}
	return all, nil
}

// KnownUsers returns Accounts by name, and also the super users in access.super_users of the responding node.
func (c *Client) KnownUsers(ctx context.Context) (map[string]Account, error) {
	accounts, err := c.Accounts(ctx)
	if err != nil {
		return nil, err
	}
	_, report, err := describeACLs(ctx, c.Client, AnyRule())
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, err
	}
	known := map[string]Account{}
	if report != nil {
		for _, principal := range report.Super {
			known[access.UserOf(principal)] = Account{Name: access.UserOf(principal), Super: true}
		}
	}
	for _, a := range accounts {
		known[a.Name] = a
	}
	return known, nil
}

// ReplaceCredentials gives a user exactly these credentials, and creates it if necessary. user lists the mechanisms that it has now.
func (c *Client) ReplaceCredentials(ctx context.Context, user Account, credentials []access.Credential) error {
	change := metadata.UserChange{Name: user.Name, Set: credentials}
	for _, m := range access.Mechanisms {
		replaced := slices.ContainsFunc(credentials, func(c access.Credential) bool { return c.Mechanism == m })
		if !replaced && slices.Contains(user.Mechanisms, m.String()) {
			change.Drop = append(change.Drop, m)
		}
	}
	return c.changeUser(ctx, change)
}

// account returns a user, nil if there is none of this name.
func (c *Client) account(ctx context.Context, name string) (*Account, error) {
	all, err := c.Accounts(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(all, func(a Account) bool { return a.Name == name }); i >= 0 {
		return &all[i], nil
	}
	return nil, nil
}

// requireUser returns an error if the user does not exist.
func (c *Client) requireUser(ctx context.Context, name string) error {
	a, err := c.account(ctx, name)
	if err == nil && a == nil {
		err = &RefusedError{text: "there is no user " + name, cause: kerr.ResourceNotFound}
	}
	return err
}

// AddUser creates a SASL user. A super user bypasses ACLs. The password does not leave this process.
func (c *Client) AddUser(ctx context.Context, name, password string, super bool) error {
	a, err := c.account(ctx, name)
	if err != nil {
		return err
	}
	if a != nil {
		return &RefusedError{text: "user " + name + " exists", cause: kerr.DuplicateResource}
	}
	change := metadata.UserChange{Name: name}
	if super {
		change.Super = &super
	}
	return c.changePassword(ctx, change, password)
}

// SetPassword changes a user's password. Existing connections stay open.
func (c *Client) SetPassword(ctx context.Context, name, password string) error {
	if err := c.requireUser(ctx, name); err != nil {
		return err
	}
	return c.changePassword(ctx, metadata.UserChange{Name: name}, password)
}

func (c *Client) changePassword(ctx context.Context, change metadata.UserChange, password string) (err error) {
	if password == "" {
		return &OptionError{errors.New("the password is empty")}
	}
	if change.Set, err = access.DrawAll(password, rand.Reader); err != nil {
		return err
	}
	return c.changeUser(ctx, change)
}

// SetSuper grants or revokes super user status.
func (c *Client) SetSuper(ctx context.Context, name string, super bool) error {
	if err := c.requireUser(ctx, name); err != nil {
		return err
	}
	return c.changeUser(ctx, metadata.UserChange{Name: name, Super: &super})
}

// RemoveUser removes a user. All nodes close its connections. Its ACLs remain.
func (c *Client) RemoveUser(ctx context.Context, name string) error {
	return c.changeUser(ctx, metadata.UserChange{Name: name, Remove: true})
}

func (c *Client) changeUser(ctx context.Context, change metadata.UserChange) error {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	dialect.SetUserChanges(req, []metadata.UserChange{change})
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return err
	}
	if len(resp.Results) != 1 {
		return ErrNotCordwood // the broker ignored our tagged field
	}
	return Refused("user "+change.Name, resp.Results[0].ErrorCode, resp.Results[0].ErrorMessage)
}
