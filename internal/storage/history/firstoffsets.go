package history

import (
	"fmt"
	"math"
	"strings"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// FirstOffsets returns, for some groups, the first offset on each partition that was recorded after the state's time.
func (p *Past) FirstOffsets(groups map[string]bool) (map[string]map[Position]Offset, error) {
	p.store.mu.Lock()
	reader := p.store.journal.reader()
	p.store.mu.Unlock()
	first := map[string]map[Position]Offset{}
	err := reader.eachChangeAfter(p.at, func(key, value string) {
		if !strings.HasPrefix(key, offsetKeys) && !strings.HasPrefix(key, offsetByIDKeys) {
			return
		}
		eachOffset(map[string]string{key: value}, p.mirror, func(id groupID, at Position, o Offset) {
			if _, isLater := first[id.name][at]; isLater || !groups[id.name] {
				return
			}
			if first[id.name] == nil {
				first[id.name] = map[Position]Offset{}
			}
			first[id.name][at] = o
		})
	})
	return first, err
}

// eachChangeAfter calls f for the entries of all frames after a time, in order.
func (r journalReader) eachChangeAfter(after types.Millis, f func(key, value string)) error {
	for i, file := range r.files {
		if i+1 < len(r.files) && r.files[i+1].start <= after {
			continue
		}
		name := fileName(r.dir, file.start)
		data, err := vfs.ReadFile(r.fs, name, math.MaxInt32)
		if err != nil {
			return err
		}
		_, err = eachEntry(data, math.MaxInt64, func(at types.Millis, key, value string) {
			if at > after {
				f(key, value)
			}
		})
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
