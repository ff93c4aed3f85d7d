package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// This file handles an environment that overrides a profile which the user has named. The current profile of the file is only a
// default, so overriding it is no conflict.

// namedProfile returns the profile that --profile or its variable names, or nil. Errors are left to ClientOptions.
func (a *App) namedProfile() (name string, p *Profile) {
	f, err := a.Profiles()
	if err != nil || a.Login.CommandConfig != "" {
		return "", nil
	}
	name, by := a.Chosen(f)
	if by == f.Path {
		return "", nil
	}
	return name, f.Profiles[name]
}

// overriddenBrokers returns the brokers of a named profile, if the environment replaces them by others.
func (a *App) overriddenBrokers() (profile string, brokers []string) {
	fromEnvironment := SplitBrokers(a.Variable(BrokersVariable))
	if len(fromEnvironment) == 0 || a.Given("brokers") {
		return "", nil
	}
	profile, p := a.namedProfile()
	if p == nil {
		return "", nil
	}
	brokers = SplitBrokers(p.Brokers...)
	isForeign := func(address string) bool { return !slices.Contains(brokers, address) }
	if !slices.ContainsFunc(fromEnvironment, isForeign) {
		return "", nil
	}
	return profile, brokers
}

// warnOfOverriddenProfile names each variable that replaces a value of a named profile.
func (a *App) warnOfOverriddenProfile() {
	name, p := a.namedProfile()
	if p == nil {
		return
	}
	if _, brokers := a.overriddenBrokers(); len(brokers) > 0 {
		a.Warn(fmt.Sprintf("%s overrides profile %s: connecting to %s, not to %s", BrokersVariable, name,
			strings.Join(SplitBrokers(a.Variable(BrokersVariable)), ","), strings.Join(brokers, ",")))
	}
	user := strings.TrimSpace(a.Variable(UserVariable))
	if user != "" && p.User != "" && user != p.User && a.Login.user == "" {
		a.Warn(fmt.Sprintf("%s overrides profile %s: authenticating as %s, not as %s", UserVariable, name, user, p.User))
	}
	if a.Variable(PasswordVariable) != "" && p.PasswordFile != "" && a.Login.passwordFile == "" {
		a.Warn(fmt.Sprintf("%s overrides the password_file of profile %s", PasswordVariable, name))
	}
}

// RefuseOtherCluster stops a destructive step if the environment overrides the brokers of a named profile, unless both are known to lead
// to the same cluster.
func (a *App) RefuseOtherCluster(ctx context.Context) error {
	profile, brokers := a.overriddenBrokers()
	if len(brokers) == 0 {
		return nil
	}
	o, err := a.ClientOptions(ctx)
	if err != nil {
		return err
	}
	// The profile's brokers have a budget of their own, which runs at the same time.
	limited, cancel := context.WithTimeout(ctx, min(LookupBudget, a.Timeout))
	defer cancel()
	found := make(chan identity, 1)
	go func() { found <- identify(limited, o.Security, brokers) }()
	reached := a.clusterIdentity(ctx)
	meant := <-found
	if reached.id != "" && reached.id == meant.id {
		return nil
	}
	f := NewFailure(ExitRefused, "nothing was changed: profile %s leads to %s, but %s to %s",
		profile, meant.describe(brokers), BrokersVariable, reached.describe(o.Seeds))
	f.Hint = "unset " + BrokersVariable + " to use the profile, or choose the brokers with -b"
	return f
}
