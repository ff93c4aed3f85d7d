//go:build integration

package compat

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestNewPackages keeps the public surface small, because the next release makes every export of an importable package permanent.
func TestNewPackages(t *testing.T) {
	files := parseModule(t, os.DirFS(*root))
	if *record != "" {
		writeRecord(t, "packages", importablePackages(files))
		return
	}
	released := slices.Concat(slices.Collect(maps.Values(records(t, "packages")))...)
	for _, pkg := range needlesslyImportable(files, released) {
		t.Errorf("%s is new and no other top-level folder imports it: move it below a directory named internal", pkg)
	}
}

// importablePackages lists the packages that another module can import.
func importablePackages(files []sourceFile) []string {
	packages := map[string]bool{}
	for _, f := range files {
		isInternal := slices.Contains(strings.Split(f.pkg, "/"), "internal")
		if !f.isTest && !isInternal && f.Name.Name != "main" {
			packages[f.pkg] = true
		}
	}
	return slices.Sorted(maps.Keys(packages))
}

// needlesslyImportable lists the importable packages that are not released and that no file of another top-level folder imports.
// Tests count, since they cannot import another folder's internal packages either.
func needlesslyImportable(files []sourceFile, released []string) []string {
	shared := map[string]bool{}
	for _, f := range files {
		for _, spec := range f.Imports {
			if pkg, inModule := importedPackage(spec); inModule && topFolder(pkg) != topFolder(f.pkg) {
				shared[pkg] = true
			}
		}
	}
	return slices.DeleteFunc(importablePackages(files), func(pkg string) bool { return shared[pkg] || slices.Contains(released, pkg) })
}

func topFolder(pkg string) string {
	folder, _, _ := strings.Cut(pkg, "/")
	return folder
}

func TestNewPackagesDetectsNeedlessOnes(t *testing.T) {
	files := parsePlanted(t, map[string]string{
		"cluster/unused/a.go":       "package unused",
		"cluster/local/a.go":        "package local",
		"cluster/internalish/a.go":  "package internalish",
		"cluster/released/a.go":     `package released; import "cordwood/cluster/local"`,
		"cluster/shared/a.go":       "package shared",
		"cluster/tested/a.go":       "package tested",
		"cluster/internal/a.go":     "package internal",
		"cluster/internal/sub/a.go": "package sub",
		"cluster/testdata/a.go":     "package data",
		"cmd/tool/main.go":          `package main; import "cordwood/cluster/shared"`,
		"integration/new/a_test.go": "//go:build integration\n\npackage new; import \"cordwood/cluster/tested\"",
		"tools/go.mod":              "module tools",
		"tools/a.go":                "package tools",
	})
	require.Equal(t, []string{"cluster/internalish", "cluster/local", "cluster/unused"},
		needlesslyImportable(files, []string{"cluster/released"}))
}
