package admincmd

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/configs"
	"cordwood/transport/client"
)

// BundleView is the result of debug bundle, and the bundle's manifest.json.
type BundleView struct {
	APIVersion string        `json:"apiVersion"`
	Path       string        `json:"path,omitempty"` // not in the manifest
	Created    string        `json:"created"`        // RFC 3339
	Version    string        `json:"version"`        // of the command, with its platform
	Files      []bundledFile `json:"files"`
	Missing    []bundleGap   `json:"missing"`
}

type bundledFile struct {
	Name      string `json:"name"`
	Bytes     int    `json:"bytes"`
	Truncated bool   `json:"truncated"`

	data []byte
}

// bundleGap is a file, or part of one, that could not be collected.
type bundleGap struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// Table implements cli.View.
func (v *BundleView) Table(w io.Writer, wide bool) {
	size := 0
	for _, f := range v.Files {
		size += f.Bytes
	}
	fmt.Fprintf(w, "%s: %s, %s before compression\n", v.Path, cli.Count(len(v.Files), "file"), client.Bytes(int64(size)))
	for _, f := range v.Files {
		if f.Truncated {
			fmt.Fprintf(w, "  %s\ttruncated to %s\n", f.Name, client.Bytes(int64(f.Bytes)))
		} else if wide {
			fmt.Fprintf(w, "  %s\t%s\n", f.Name, client.Bytes(int64(f.Bytes)))
		}
	}
	for _, gap := range v.Missing {
		fmt.Fprintf(w, "  %s\tmissing: %s\n", gap.Name, gap.Reason)
	}
}

// Names implements cli.View.
func (v *BundleView) Names() []string { return []string{v.Path} }

// bundleFlags select what goes into a bundle besides the cluster's responses.
type bundleFlags struct {
	logs    []string
	source  cli.ConfigSource
	maxSize string
}

const minBundleBytes = 64 << 10

// NewDebugCommand returns the debug command.
func NewDebugCommand(a *cli.App) *cobra.Command {
	var flags bundleFlags
	cmd := &cobra.Command{Use: "bundle [FILE]", Short: "Collect what a bug report needs into a zip file",
		Args: cli.Takes(0, 1, "at most one file name"),
		Long: "Collect doctor's report, the cluster's metadata, and each node's settings, recent log, metrics and goroutine stacks.\n" +
			"The bundle holds no passwords, keys, tokens or records. It does name hosts, users, topics and groups. Only you can read the\n" +
			"file. FILE defaults to cordwood-bundle-TIME.zip; - is standard output.\n\n" +
			"For a node that is down, run this on its machine with --config and --log. It takes at most six times --timeout.\n" +
			"Exit code 8 means that the bundle was written with parts missing; its manifest.json lists them.",
		Example: "  cordwood debug bundle -b n1:9092\n  journalctl -u cordwood -o cat --since -1d | cordwood debug bundle --log -",
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "cordwood-bundle-" + time.Now().UTC().Format("20060102-150405") + ".zip"
			if len(args) > 0 {
				path = args[0]
			}
			return writeBundle(cmd.Context(), a, path, &flags)
		}}
	cmd.Flags().StringArrayVar(&flags.logs, "log", nil, "Log file to include, or - for standard input; may be repeated")
	cmd.Flags().StringVar(&flags.maxSize, "max-size", "64MiB", "Limit of the collected data before compression")
	flags.source.Register(cmd)
	return cli.Group("debug", "Collect information for a bug report", nil, a.Shaped(cmd, &BundleView{}))
}

// check validates the flags and returns the size limit.
func (f *bundleFlags) check() (int, error) {
	limit, err := configs.ParseByteSize(f.maxSize)
	if err != nil || limit < minBundleBytes {
		return 0, cli.Usage(fmt.Sprintf("--max-size %s: write a size of at least 64KiB, such as 20MiB", f.maxSize))
	}
	if _, err := f.source.Flags(); err != nil {
		return 0, err
	}
	for _, name := range append(slices.Clone(f.logs), cmp.Or(f.source.File, "-")) {
		if _, err := os.Stat(name); name != "-" && err != nil {
			return 0, cli.PathError(err)
		}
	}
	return int(min(limit, 1<<30)), nil
}

func writeBundle(ctx context.Context, a *cli.App, path string, flags *bundleFlags) error {
	limit, err := flags.check()
	if err != nil {
		return err
	}
	if path == "-" && cli.Terminal(a.Out) {
		return cli.Usage("standard output is a terminal: redirect it, or name a file")
	}
	if _, err := a.ClientOptions(ctx); err != nil {
		return err
	}
	var v *BundleView
	fill := func(w io.Writer) error {
		b, err := collectBundle(ctx, a, flags)
		if err != nil {
			return err
		}
		v = b.fit(limit)
		return v.writeZip(w)
	}
	if path == "-" {
		err = fill(a.Out)
	} else {
		err = createPrivate(path, fill)
	}
	if err != nil {
		return err
	}
	if v.Path = path; path == "-" {
		a.Note("wrote %s; %d missing (see manifest.json)", cli.Count(len(v.Files), "file"), len(v.Missing))
	} else if err := a.Print(v); err != nil {
		return err
	}
	if len(v.Missing) > 0 {
		return cli.Exit(cli.ExitPartial)
	}
	return nil
}

// createPrivate creates a file that only its owner can read. It never overwrites one, and leaves none behind if fill fails.
func createPrivate(path string, fill func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return &cli.Failure{Code: cli.ExitExists, Err: err, Hint: "name another file"}
	} else if err != nil {
		return cli.PathError(err)
	}
	if err = errors.Join(fill(f), f.Close()); err != nil {
		_ = os.Remove(path)
	}
	return err
}

// bundle gathers files in memory. Safe for concurrent use.
type bundle struct {
	mu      sync.Mutex
	files   []bundledFile
	missing []bundleGap
}

func (b *bundle) add(name string, data []byte, truncated bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.files = append(b.files, bundledFile{Name: name, Truncated: truncated, data: data})
}

// maxGapsPerFile bounds the manifest: a node that is down leaves a gap for every topic.
const maxGapsPerFile = 5

func (b *bundle) miss(name string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	known := 0
	for _, gap := range b.missing {
		if gap.Name == name {
			known++
		}
	}
	if known < maxGapsPerFile {
		b.missing = append(b.missing, bundleGap{name, cli.Describe(err)})
	}
}

// addJSON adds value, or records err if there is one.
func (b *bundle) addJSON(name string, value any, err error) {
	var text bytes.Buffer
	if err == nil {
		err = cli.WriteJSON(&text, value, false)
	}
	if err != nil {
		b.miss(name, err)
		return
	}
	b.add(name, text.Bytes(), false)
}

// fit reduces the files to limit bytes in total. The large ones share what the small ones leave, so that no log displaces the metadata.
// A log keeps its end, other text its beginning, and JSON is whole or missing.
func (b *bundle) fit(limit int) *BundleView {
	v := &BundleView{
		APIVersion: cli.APIVersion, Created: time.Now().UTC().Format(time.RFC3339), Files: []bundledFile{},
		Version: fmt.Sprintf("%s %s %s/%s", cli.BuildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH),
	}
	slices.SortFunc(b.files, func(x, y bundledFile) int { return cmp.Or(len(x.data)-len(y.data), cmp.Compare(x.Name, y.Name)) })
	for i, f := range b.files {
		switch share := limit / (len(b.files) - i); {
		case len(f.data) <= share:
		case strings.HasSuffix(f.Name, ".json"):
			b.miss(f.Name, fmt.Errorf("its %s exceed its share of --max-size", client.Bytes(int64(len(f.data)))))
			continue
		case strings.HasSuffix(f.Name, ".log"):
			f.data, f.Truncated = lastLines(f.data, share), true
		default:
			f.data, f.Truncated = f.data[:bytes.LastIndexByte(f.data[:share], '\n')+1], true
		}
		f.Bytes = len(f.data)
		limit -= f.Bytes
		v.Files = append(v.Files, f)
	}
	v.Missing = append([]bundleGap{}, b.missing...)
	slices.SortFunc(v.Files, func(x, y bundledFile) int { return cmp.Compare(x.Name, y.Name) })
	slices.SortStableFunc(v.Missing, func(x, y bundleGap) int { return cmp.Compare(x.Name, y.Name) })
	return v
}

func (v *BundleView) writeZip(w io.Writer) error {
	var manifest bytes.Buffer
	if err := cli.WriteJSON(&manifest, v, false); err != nil {
		return err
	}
	archive := zip.NewWriter(w)
	for _, f := range append([]bundledFile{{Name: "manifest.json", data: manifest.Bytes()}}, v.Files...) {
		header := &zip.FileHeader{Name: "cordwood-bundle/" + f.Name, Method: zip.Deflate, Modified: time.Now()}
		header.SetMode(0o600)
		entry, err := archive.CreateHeader(header)
		if err == nil {
			_, err = entry.Write(f.data)
		}
		if err != nil {
			return err
		}
	}
	return archive.Close()
}
