package mirrorcmd

import (
	"errors"
	"fmt"
	"os"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/replay"
	"tidemark/internal/operator/cli/cmdenv"
)

// excludeFlags leave records out of a replay.
type excludeFlags struct {
	ExcludeTime     []string `help:"Leave out the records with a timestamp in this period, including both ends (RFC 3339 or milliseconds); repeatable." placeholder:"FROM..TO"`
	ExcludeProducer []int64  `help:"Leave out the records with this producerId, as vault export prints it; repeatable." placeholder:"ID"`
	ExcludeOffsets  []string `help:"Leave out these offsets, such as orders:0:100 or orders:0:100-102; repeatable." placeholder:"TOPIC:PARTITION:OFFSETS"`
	ExcludeFile     []string `help:"Leave out the records in this file, which has lines from vault export --restore, or offsets as above; repeatable." placeholder:"FILE" sep:"none"`
}

func (f excludeFlags) excludesAny() bool {
	return len(f.ExcludeTime)+len(f.ExcludeProducer)+len(f.ExcludeOffsets)+len(f.ExcludeFile) > 0
}

func (f excludeFlags) exclusions() (*replay.Exclusions, error) {
	x := replay.NewExclusions()
	var invalid error
	for _, period := range f.ExcludeTime {
		invalid = errors.Join(invalid, x.AddTime(period))
	}
	for _, id := range f.ExcludeProducer {
		x.AddProducer(types.ProducerID(id))
	}
	for _, offsets := range f.ExcludeOffsets {
		invalid = errors.Join(invalid, x.AddOffsets(offsets))
	}
	for _, name := range f.ExcludeFile {
		file, err := os.Open(name)
		if err == nil {
			err = errors.Join(x.AddList(file), file.Close())
		}
		if err != nil {
			invalid = errors.Join(invalid, fmt.Errorf("--exclude-file %q: %w", name, err))
		}
	}
	if invalid != nil {
		return nil, fmt.Errorf("%w: %w", cmdenv.ErrUsage, invalid)
	}
	return x, nil
}
