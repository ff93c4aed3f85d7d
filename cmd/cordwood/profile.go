package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
)

type profileView struct {
	Name    string   `json:"name"`
	Current bool     `json:"current"`
	Brokers []string `json:"brokers"`
	TLS     bool     `json:"tls"`
	User    string   `json:"user"`
}

type profilesView struct {
	APIVersion string        `json:"apiVersion"`
	Profiles   []profileView `json:"profiles"`
}

func (v *profilesView) table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "PROFILE\tCURRENT\tBROKERS\tTLS\tUSER")
	for _, p := range v.Profiles {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", p.Name, yesNo(p.Current), dash(strings.Join(p.Brokers, ",")), yesNo(p.TLS), dash(p.User))
	}
}

func (v *profilesView) names() []string {
	var out []string
	for _, p := range v.Profiles {
		out = append(out, p.Name)
	}
	return out
}

func newProfileCommand(a *app) *cobra.Command {
	c := group("profile", "Manage connection profiles", []string{"profiles"},
		newProfileList(a), newProfileUse(a), newProfileCurrent(a))
	c.Long = "Manage connection profiles, which are stored in ~/.config/cordwood/cordwood.yaml:\n\n" + profileExample + "\n\n" +
		"Flags override the environment, which overrides the profile. --profile \"\" uses none."
	return c
}

func newProfileList(a *app) *cobra.Command {
	return a.shaped(&cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the profiles", Args: takes(0, 0, "no arguments"),
		RunE: func(*cobra.Command, []string) error {
			f, err := a.profiles()
			if err != nil {
				return err
			}
			current, _ := a.chosen(f)
			v := &profilesView{APIVersion: apiVersion, Profiles: []profileView{}}
			for _, name := range sortedKeys(f.Profiles) {
				p := f.Profiles[name]
				if p == nil {
					p = &profile{}
				}
				v.Profiles = append(v.Profiles, profileView{Name: name, Current: name == current, Brokers: append([]string{}, p.Brokers...),
					TLS: p.TLS || p.CA != "" || p.Cert != "", User: p.User})
			}
			if len(v.Profiles) == 0 {
				a.note("there are no profiles in %s; see cordwood profile --help", cmp.Or(f.path, "~/.config/cordwood/cordwood.yaml"))
			}
			return a.print(v)
		}}, &profilesView{})
}

func newProfileCurrent(a *app) *cobra.Command {
	return &cobra.Command{Use: "current", Short: "Print the name of the profile in use, such as for a prompt",
		Args: takes(0, 0, "no arguments"),
		RunE: func(*cobra.Command, []string) error {
			f, err := a.profiles()
			if err != nil {
				return err
			}
			if name, _ := a.chosen(f); name != "" {
				fmt.Fprintln(a.out, name)
			}
			return nil
		}}
}

func newProfileUse(a *app) *cobra.Command {
	return &cobra.Command{Use: "use NAME", Short: "Set the current profile", Args: takes(1, 1, "the name of a profile"),
		ValidArgsFunction: a.completeProfiles,
		RunE: func(_ *cobra.Command, args []string) error {
			f, err := a.profiles()
			if err != nil {
				return err
			}
			if f.Profiles[args[0]] == nil {
				return f.unknown(args[0], "the command line")
			}
			if err := f.use(args[0]); err != nil {
				return err
			}
			if name, by := a.chosen(f); by == profileVariable {
				a.note("%s is set, so this shell keeps using %s", profileVariable, cmp.Or(name, "no profile"))
			}
			return nil
		}}
}

// use writes the name of the current profile to the file. All else in it stays, comments too.
func (f *profileFile) use(name string) error {
	var doc yaml.Node
	if err := yaml.Unmarshal(f.text, &doc); err != nil {
		return err
	}
	value := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: name}
	keys := doc.Content[0] // a mapping: the file was read before, and has a profile
	at := -1
	for i := 0; i < len(keys.Content); i += 2 {
		if keys.Content[i].Value == "current" {
			at = i + 1
		}
	}
	if at < 0 {
		keys.Content = append([]*yaml.Node{{Kind: yaml.ScalarNode, Value: "current"}, value}, keys.Content...)
	} else {
		value.LineComment = keys.Content[at].LineComment
		keys.Content[at] = value
	}
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	if err := errors.Join(e.Encode(&doc), e.Close()); err != nil {
		return err
	}
	next := f.path + ".new"
	if err := os.WriteFile(next, b.Bytes(), 0o600); err != nil {
		return err
	}
	return os.Rename(next, f.path)
}
