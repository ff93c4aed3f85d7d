package mutant

import (
	"bytes"
	"fmt"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// span is a part of a file, in bytes; end is exclusive.
type span struct{ start, end int }

// word is one token of Go code.
type word struct {
	span
	text string
}

// words splits Go code, whole files or parts of them, into tokens. It leaves out comments and the semicolons that only
// line breaks stand for.
func words(code []byte) []word {
	var s scanner.Scanner
	file := token.NewFileSet().AddFile("", -1, len(code))
	s.Init(file, code, func(token.Position, string) {}, 0)
	var all []word
	for {
		pos, tok, text := s.Scan()
		if tok == token.EOF {
			return all
		}
		if tok == token.SEMICOLON && text != ";" {
			continue
		}
		if text == "" {
			text = tok.String()
		}
		at := file.Offset(pos)
		all = append(all, word{span{at, at + len(text)}, text})
	}
}

// find returns where the code old stands in a file.
func find(file []byte, old string) []span {
	same := func(a, b word) bool { return a.text == b.text }
	want := words([]byte(old))
	if slices.ContainsFunc(want, func(w word) bool { return !bytes.Contains(file, []byte(w.text)) }) {
		return nil // true of most files, and much cheaper than splitting them
	}
	in := words(file)
	var found []span
	for i := 0; i+len(want) <= len(in); i++ {
		if slices.EqualFunc(in[i:i+len(want)], want, same) {
			found = append(found, span{in[i].start, in[i+len(want)-1].end})
		}
	}
	return found
}

// misplaced explains an edit whose old code does not stand exactly once in its package, and what to do.
func (e Edit) misplaced(root string, places []string) error {
	const row = "in its row of integration/mutant/table.go"
	if len(places) > 1 {
		return fmt.Errorf("this code stands %d times in %s (%s):\n\t%s\nAdd code before or after it %s, until it stands there once",
			len(places), e.Dir, strings.Join(places, ", "), e.Old, row)
	}
	missing := fmt.Errorf("this code no longer stands in %s:\n\t%s\nWrite it %s as it reads now", e.Dir, e.Old, row)
	if dirs := elsewhere(root, e.Old); len(dirs) > 0 {
		return fmt.Errorf("%w. It stands in %s: if it moved there, change the package", missing, strings.Join(dirs, ", "))
	}
	if gone := e.unknown(root); len(gone) > 0 {
		return fmt.Errorf("%w. No longer in the package, so perhaps renamed: %s", missing, strings.Join(gone, ", "))
	}
	return missing
}

// elsewhere lists the packages that hold the code.
func elsewhere(root, old string) (dirs []string) {
	_ = filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		dir, _ := filepath.Rel(root, filepath.Dir(name))
		if text, err := os.ReadFile(name); err == nil && len(find(text, old)) > 0 && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
		return nil
	})
	return dirs
}

// unknown lists the names in the old code that the package does not use.
func (e Edit) unknown(root string) (names []string) {
	used := map[string]bool{}
	files, _ := sources(root, e.Dir)
	for _, name := range files {
		text, _ := os.ReadFile(filepath.Join(root, name))
		for _, w := range words(text) {
			used[w.text] = true
		}
	}
	for _, w := range words([]byte(e.Old)) {
		if !used[w.text] && !slices.Contains(names, w.text) {
			names = append(names, w.text)
		}
	}
	return names
}
