package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"cordwood/logstore/record"
)

// detectableFrom is the position in a batch from which on damage is always detectable, by its checksum or magic. The length and the leader
// epoch come before it, and a damaged one may look valid.
const detectableFrom = 16

// bitFlip kills nodes, flips bits in their newest segments and starts them again. It spares the last batch of a segment, because a
// crash leaves a broken last batch too, and no node could tell the difference.
type bitFlip struct{ base }

func (f *bitFlip) Check() error { return f.requireDisks() }

func (f *bitFlip) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	f.s.unscrubbed.Store(true)
	return f.corrupt(ctx, rng, corruption{"flipped %d bits in the logs of %s", f.s.c.Kill, f.s.newestSegments, flip, f.deferStart})
}

// truncation stops nodes, cuts off the ends of their newest segments and starts them again. The stop is clean, so that the nodes
// know what their logs held.
type truncation struct{ base }

func (t *truncation) Check() error { return t.requireDisks() }

func (t *truncation) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	return t.corrupt(ctx, rng, corruption{"cut %d bytes off the logs of %s", t.s.c.Stop, t.s.newestSegments, cut, t.deferStart})
}

// indexRot stops nodes, damages or removes some of their index files and starts them again. The stop is clean, because only then
// every log has index files.
type indexRot struct{ base }

func (x *indexRot) Check() error { return x.requireDisks() }

func (x *indexRot) Start(ctx context.Context, rng *rand.Rand) ([]int, string, error) {
	return x.corrupt(ctx, rng, corruption{"damaged %d index files of %s", x.s.c.Stop, x.s.indexes, corruptIndex, x.deferStart})
}

// corruption is how a fault damages files of stopped nodes.
type corruption struct {
	what  string // format for the amount of damage and the nodes
	end   func(ctx context.Context, node int) error
	files func(node int) ([]string, error)
	do    func(rng *rand.Rand, file string) (n int, err error) // damages a file and returns how much
	back  func(ids []int)                                      // registers the undo steps
}

// corrupt stops a minority, damages some of its files, and starts it again.
func (b *base) corrupt(ctx context.Context, rng *rand.Rand, w corruption) ([]int, string, error) {
	nodes := b.s.c.Nodes()
	ids, err := b.s.reserveForDamage(ctx, b.kind.Name, rng, 1+rng.IntN(max(1, (len(nodes)-1)/2)))
	if err != nil {
		return nil, "", err
	}
	w.back(ids)
	if err := each(ids, func(id int) error { return w.end(ctx, id) }); err != nil {
		return ids, "", err
	}
	n := 0
	for _, id := range ids {
		files, err := w.files(id)
		if err != nil {
			return ids, "", err
		}
		some := 1 + rng.IntN(3)
		for _, i := range rng.Perm(len(files)) {
			k, err := w.do(rng, files[i])
			if err != nil {
				return ids, "", err
			}
			n += k
			if k > 0 {
				some--
			}
			if some == 0 {
				break
			}
		}
	}
	what := fmt.Sprintf(w.what, n, formatNodes(ids))
	if n == 0 {
		return ids, what, fmt.Errorf("%w: the files are too small to damage", ErrCannot)
	}
	if err := each(ids, func(id int) error { return b.s.c.Start(ctx, id) }); err != nil {
		return ids, what, err
	}
	return ids, what, nil
}

// newestSegments returns the newest segment of each log of a tested topic on a node.
func (s *Site) newestSegments(id int) ([]string, error) {
	return s.files(id, func(dir string) ([]string, error) {
		logs, err := filepath.Glob(filepath.Join(dir, "*.log"))
		if len(logs) > 1 {
			logs = []string{slices.Max(logs)}
		}
		return logs, err
	})
}

// indexes returns the index files of all logs of tested topics on a node.
func (s *Site) indexes(id int) ([]string, error) {
	return s.files(id, func(dir string) ([]string, error) { return filepath.Glob(filepath.Join(dir, "*index")) })
}

// files returns what in finds in the directory of each log of a tested topic on a node.
func (s *Site) files(id int, in func(dir string) ([]string, error)) (names []string, err error) {
	root := s.c.Disks().DataDir(id)
	dirs, err := os.ReadDir(root)
	if err != nil {
		return nil, err
	}
	for _, d := range dirs {
		topic, ok := topicOf(d.Name())
		if !ok || len(s.opt.Topics) > 0 && !slices.Contains(s.opt.Topics, topic) || len(s.opt.Topics) == 0 && strings.HasPrefix(topic, "__") {
			continue
		}
		more, err := in(filepath.Join(root, d.Name()))
		if err != nil {
			return nil, err
		}
		names = append(names, more...)
	}
	return names, nil
}

// topicOf returns the topic of a partition's directory; false: the directory is no partition's.
func topicOf(dir string) (string, bool) {
	topic, partition, found := strings.CutLast(dir, "-")
	if !found {
		return "", false
	}
	_, err := strconv.Atoi(partition)
	return topic, err == nil
}

// flip flips some bits of a segment, in batches before the last one, and returns how many.
func flip(rng *rand.Rand, name string) (_ int, err error) {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	type span struct{ from, to int64 }
	var batches []span
	for s := record.Scan(f, 0, info.Size()); s.Next(); {
		batches = append(batches, span{s.Pos + detectableFrom, s.Pos + s.Header.Size()})
	}
	if len(batches) < 2 {
		return 0, nil
	}
	batches = batches[:len(batches)-1]
	bits := 1 + rng.IntN(8)
	for range bits {
		b := batches[rng.IntN(len(batches))]
		pos := b.from + rng.Int64N(b.to-b.from)
		var one [1]byte
		if _, err := f.ReadAt(one[:], pos); err != nil {
			return 0, err
		}
		one[0] ^= 1 << rng.IntN(8)
		if _, err := f.WriteAt(one[:], pos); err != nil {
			return 0, err
		}
	}
	return bits, f.Sync()
}

// cut removes bytes from the end of a segment, usually few and sometimes many, and returns how many.
func cut(rng *rand.Rand, name string) (int, error) {
	info, err := os.Stat(name)
	if err != nil || info.Size() == 0 {
		return 0, err
	}
	most := info.Size()
	for range rng.IntN(12) { // every order of magnitude is equally likely
		most = max(1, most/2)
	}
	n := 1 + rng.Int64N(most)
	return int(n), os.Truncate(name, info.Size()-n)
}

// corruptIndex removes an index file, fills it with zeros or flips one of its bits. It returns the number of damaged files: 0 or 1.
func corruptIndex(rng *rand.Rand, name string) (int, error) {
	b, err := os.ReadFile(name)
	if err != nil {
		return 0, err
	}
	switch way := rng.IntN(3); {
	case way == 0:
		return 1, os.Remove(name)
	case len(b) == 0:
		return 0, nil
	case way == 1:
		clear(b)
	default:
		b[rng.IntN(len(b))] ^= 1 << rng.IntN(8)
	}
	return 1, os.WriteFile(name, b, 0o644)
}
