package nemesis

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"

	"cordwood/integration/internal/ondisk"
)

// The ways in which a damager changes a segment.
const (
	flippedBit      = iota
	flippedValueBit // the workload's values are so short that a random bit is rarely in one
	zeroedBlock
	misplacedBlock // overwritten with a block of any log
	damageWays
)

// attemptsPerReplica is how many places a damager draws in a replica. It skips those that it must spare.
const attemptsPerReplica = 4

// damager damages random bytes of segments.
type damager struct {
	rng        *rand.Rand
	disjoint   bool // no offset is damaged twice
	losesPower bool // recovery may then be unable to verify leader epochs
	done       [damageWays]int
}

// extent is the bytes [from, end) of a segment, and the batches that they touch.
type extent struct {
	from, end int64
	batches   []ondisk.Batch
}

func (e extent) sharesOffsets(other extent) bool {
	last, otherLast := e.batches[len(e.batches)-1], other.batches[len(other.batches)-1]
	return e.batches[0].BaseOffset < otherLast.EndOffset() && other.batches[0].BaseOffset < last.EndOffset()
}

// passesFor reports whether copying e over the target may leave a valid batch with the right offsets and epoch, but other records.
// Either another log has such a batch, or both begin at the same byte of a header: the offset and the epoch then stay, and the checksum,
// which covers neither, is replaced along with the records.
func (d *damager) passesFor(e, target extent) bool {
	const checksumEnd = 21
	kept := target.from - target.batches[0].Pos
	if 0 < kept && kept < checksumEnd && kept == e.from-e.batches[0].Pos {
		return true
	}
	sameLog := filepath.Dir(e.batches[0].File) == filepath.Dir(target.batches[0].File)
	sharesEpoch := slices.ContainsFunc(e.batches, func(a ondisk.Batch) bool {
		return slices.ContainsFunc(target.batches, func(b ondisk.Batch) bool { return a.LeaderEpoch == b.LeaderEpoch })
	})
	return !sameLog && e.sharesOffsets(target) && (sharesEpoch || d.losesPower)
}

// damage damages the given replicas of every partition.
func (d *damager) damage(partitions [][]replicaBatches) error {
	sources := slices.DeleteFunc(slices.Concat(partitions...), func(r replicaBatches) bool { return len(r) == 0 })
	for _, replicas := range partitions {
		var damaged []extent
		for _, i := range slices.Repeat(d.rng.Perm(len(replicas)), attemptsPerReplica) {
			if len(replicas[i]) == 0 {
				continue
			}
			way := d.rng.IntN(damageWays)
			size := int64(1)
			if way == zeroedBlock || way == misplacedBlock {
				size = oneOf(d.rng, []int64{512, 4096})
			}
			target := d.drawBlock(replicas[i], size)
			source := d.drawBlock(oneOf(d.rng, sources), size)
			taken := d.disjoint && slices.ContainsFunc(damaged, target.sharesOffsets)
			undetectable := way == misplacedBlock && d.passesFor(source, target)
			if taken || undetectable {
				continue
			}
			err := d.write(way, target, source)
			if errors.Is(err, ondisk.ErrMoved) {
				continue
			}
			if err != nil {
				return err
			}
			damaged = append(damaged, target)
			d.done[way]++
		}
	}
	return nil
}

// drawBlock returns the aligned block around a random byte. It ends with the last of the batches in its segment, at the latest.
func (d *damager) drawBlock(batches replicaBatches, size int64) extent {
	drawn := oneOf(d.rng, batches)
	e := extent{from: (drawn.Pos + d.rng.Int64N(drawn.Size())) / size * size}
	for _, b := range batches {
		if b.File == drawn.File && b.Pos < e.from+size && e.from < b.EndPos() {
			e.batches = append(e.batches, b)
			e.end = min(e.from+size, b.EndPos())
		}
	}
	return e
}

func (d *damager) write(way int, target, source extent) error {
	change := func(bytes []byte) { clear(bytes) }
	switch way {
	case flippedBit:
		change = func(bytes []byte) { bytes[0] ^= 1 << d.rng.IntN(8) }
	case flippedValueBit:
		return target.batches[0].FlipValueBit()
	case misplacedBlock:
		block, err := ondisk.Read(source.batches, source.from, source.end)
		if err != nil {
			return err
		}
		change = func(bytes []byte) { copy(bytes, block) }
	}
	return ondisk.Edit(target.batches, target.from, target.end, change)
}
