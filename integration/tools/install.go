package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/template"
	"time"
)

// absent means that something which a program needs is not on this machine.
type absent struct{ need string }

func (a absent) Error() string { return "not installed: " + a.need }

// downloadTimeout bounds the download of one program.
const downloadTimeout = 15 * time.Minute

// install downloads what the program needs into a directory of the cache, unless the very same is there.
func (t tool) install(ctx context.Context, opt options) (dir string, err error) {
	dir = filepath.Join(opt.cache, t.name)
	wanted := strings.Join(slices.Concat(t.jars, t.archives, t.wheels), "\n")
	if wanted == "" {
		return "", nil
	}
	var python string
	if len(t.wheels) > 0 {
		version, err := os.ReadFile(filepath.Join(opt.sources, "..", "..", ".python-version"))
		if err != nil {
			return "", err
		}
		python = "python" + strings.TrimSpace(string(version))
		wanted += "\n" + python
	}
	stamp := filepath.Join(dir, "installed")
	if had, err := os.ReadFile(stamp); err == nil && string(had) == wanted {
		return dir, nil
	}
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	if len(t.jars) > 0 {
		err = errors.Join(err, copyJars(ctx, t.jars, dir))
	}
	for _, a := range t.archives {
		err = errors.Join(err, unpack(ctx, a, dir))
	}
	if len(t.wheels) > 0 {
		err = errors.Join(err, makeVenv(ctx, python, t.wheels, filepath.Join(dir, "python")))
	}
	if err != nil {
		return "", err
	}
	return dir, os.WriteFile(stamp, []byte(wanted), 0o644)
}

var pom = template.Must(template.New("pom").Parse(`<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>cordwood</groupId><artifactId>tool</artifactId><version>1</version>
  <dependencies>{{range .}}
    <dependency><groupId>{{index . 0}}</groupId><artifactId>{{index . 1}}</artifactId><version>{{index . 2}}</version></dependency>{{end}}
  </dependencies>
</project>
`))

// copyJars copies libraries, named GROUP:ARTIFACT:VERSION, and everything they need into DIR/jars.
func copyJars(ctx context.Context, libraries []string, dir string) error {
	var parts [][]string
	for _, l := range libraries {
		p := strings.Split(l, ":")
		if len(p) != 3 {
			return fmt.Errorf("%s is not GROUP:ARTIFACT:VERSION", l)
		}
		parts = append(parts, p)
	}
	var text bytes.Buffer
	if err := pom.Execute(&text, parts); err != nil {
		return err
	}
	file := filepath.Join(dir, "pom.xml")
	if err := os.WriteFile(file, text.Bytes(), 0o644); err != nil {
		return err
	}
	return run(ctx, "mvn", "-q", "-B", "-f", file, "dependency:copy-dependencies", "-DincludeScope=runtime",
		"-DoutputDirectory="+filepath.Join(dir, "jars"))
}

// unpack downloads an archive, named GROUP:ARTIFACT:VERSION:TYPE:CLASSIFIER, and unpacks it into DIR/ARTIFACT.
func unpack(ctx context.Context, archive, dir string) error {
	into := filepath.Join(dir, strings.Split(archive, ":")[1])
	packed := filepath.Join(dir, "packed")
	if err := os.MkdirAll(into, 0o755); err != nil {
		return err
	}
	err := run(ctx, "mvn", "-q", "-B", "dependency:copy", "-Dartifact="+archive, "-DoutputDirectory="+packed)
	if err != nil {
		return err
	}
	files, err := filepath.Glob(filepath.Join(packed, "*"))
	if err != nil || len(files) != 1 {
		return fmt.Errorf("%s: %d archives came: %w", archive, len(files), err)
	}
	return errors.Join(run(ctx, "tar", "-xzf", files[0], "-C", into), os.RemoveAll(packed))
}

// makeVenv installs packages of PyPI into a virtual environment.
func makeVenv(ctx context.Context, python string, packages []string, dir string) error {
	if err := run(ctx, python, "-m", "venv", dir); err != nil {
		return err
	}
	args := append([]string{"-m", "pip", "install", "-q", "--disable-pip-version-check"}, packages...)
	return run(ctx, filepath.Join(dir, "bin", "python"), args...)
}

// run runs a command to its end. An error has the end of its output.
func run(ctx context.Context, name string, args ...string) error {
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return absent{name}
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), errors.Join(err, ctx.Err()), out[max(0, len(out)-2000):])
	}
	return nil
}
