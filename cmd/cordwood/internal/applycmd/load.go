package applycmd

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/cmd/cordwood/internal/schemaclient"
)

// Load reads files and directories as one file, and validates it. The path - stands for standard input.
func Load(a *cli.App, paths ...string) (*File, error) {
	all := newFile()
	for i, path := range paths {
		if slices.Contains(paths[:i], path) { // a pipe can be read only once
			continue
		}
		names, err := filesAt(path)
		if err != nil {
			return nil, cli.PathError(err)
		}
		if len(names) == 0 {
			return nil, cli.NewFailure(cli.ExitConfig, "%s has no file that ends in .yaml, .yml or .json", path)
		}
		for _, name := range names {
			if err := all.include(a, name); err != nil {
				return nil, err
			}
		}
	}
	if err := all.check(); err != nil {
		return nil, err
	}
	return all, all.readSchemas()
}

// filesAt returns a file itself, or the YAML and JSON files below a directory. It descends and follows links, because --prune deletes
// what an overlooked file declares.
func filesAt(path string) (files []string, err error) {
	if path == "-" || !isDirectory(path) {
		return []string{path}, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		inner := filepath.Join(path, entry.Name())
		wanted := slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(inner))) || isDirectory(inner)
		if !wanted || strings.HasPrefix(entry.Name(), ".") {
			continue
		}
		found, err := filesAt(inner)
		if err != nil {
			return nil, err
		}
		files = append(files, found...)
	}
	return files, nil
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// include adds the declarations of one file.
func (f *File) include(a *cli.App, path string) error {
	read := os.ReadFile
	if path == "-" {
		read = func(string) ([]byte, error) { return io.ReadAll(a.In) }
	}
	raw, err := read(path)
	if err != nil {
		return cli.PathError(err)
	}
	part, err := decodeFile(path, raw)
	if err != nil {
		return err
	}
	return f.add(part)
}

// add merges another file or YAML document into f.
func (f *File) add(part *File) error {
	f.Incomplete = append(f.Incomplete, part.Incomplete...)
	f.ACLs = append(f.ACLs, part.ACLs...)
	isKnown := func(q *quota) bool {
		return slices.ContainsFunc(f.Quotas, func(known *quota) bool { return sameEntry(q, known) })
	}
	f.Quotas = append(f.Quotas, slices.DeleteFunc(part.Quotas, isKnown)...) // check finds the conflicts
	return errors.Join(merge("topic", f.Topics, part.Topics), merge("user", f.Users, part.Users), merge("group", f.Groups, part.Groups),
		merge("subject", f.Schemas, part.Schemas))
}

// merge adds entries to a section. A name may be repeated only with the same content, so that the order of the files never matters.
func merge[T interface{ where() position }](kind string, section, entries map[string]T) error {
	for _, name := range cli.SortedKeys(entries) {
		if known, repeated := section[name]; repeated && !sameEntry(known, entries[name]) {
			return entries[name].where().errorf("%s %s is declared differently in %s", kind, cli.Visible(name), known.where())
		}
		section[name] = entries[name]
	}
	return nil
}

func sameEntry(a, b any) bool {
	first, errFirst := json.Marshal(a)
	second, errSecond := json.Marshal(b)
	return errFirst == nil && errSecond == nil && string(first) == string(second)
}

func (f *File) readSchemas() error {
	for _, name := range cli.SortedKeys(f.Schemas) {
		for _, v := range f.Schemas[name].Versions {
			if v.File == "" {
				continue
			}
			text, err := schemaclient.ReadFile(string(v.File))
			if err != nil {
				return v.errorf("%v", err)
			}
			v.Schema = text
		}
	}
	return nil
}
