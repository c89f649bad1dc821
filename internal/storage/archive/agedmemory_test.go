//go:build bench && linux

package archive

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/store"
)

// The variables that make the test binary a reader of the aged archive.
const (
	readerVariable   = "TIDEMARK_AGED_READER"
	locationVariable = "TIDEMARK_AGED_LOCATION"
)

var peakMemory = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

// BenchmarkAgedMemory reports the peak memory of a process that only reads the archive of BenchmarkAgedArchive.
func BenchmarkAgedMemory(b *testing.B) {
	if reader := os.Getenv(readerVariable); reader != "" {
		readAged(b, reader)
		return
	}
	location := agedStore(38).Start(b)
	for _, reader := range []string{"verify", "archiver"} {
		b.Run(reader, func(b *testing.B) {
			cmd := exec.Command(os.Args[0], "-test.run=^$", "-test.bench=AgedMemory", "-test.benchtime=1x")
			cmd.Env = append(os.Environ(), "GOGC=100", readerVariable+"="+reader, locationVariable+"="+location)
			out, err := cmd.CombinedOutput()
			peak := peakMemory.FindSubmatch(out)
			if err != nil || peak == nil {
				b.Fatalf("%v: %s", err, out)
			}
			b.ReportMetric(float64(must(strconv.Atoi(string(peak[1]))))/1024, "peak-MiB")
		})
	}
}

func readAged(b *testing.B, reader string) {
	ctx, objects := b.Context(), must(store.Open(os.Getenv(locationVariable)))
	if reader == "verify" {
		v := must(must(List(ctx, objects, archiveID)).Verify(ctx, Newest, func(int64, int64) {}))
		if v.Records == 0 {
			b.Fatalf("nothing was verified: %+v", v)
		}
	} else {
		u := NewUploader(UploaderOptions{
			Bucket: objects, Archive: archiveID, Node: 2, IntervalMs: minute, Now: func() types.Millis { return 1 },
		})
		others := must(u.readOthers(ctx))
		u.stored.Store(&others.nodes[1])
		u.catchUp(others.nodes[1].State.Clone(), others, Observation{})
		must(0, u.audit(ctx))
	}
	fmt.Printf("%s", must(os.ReadFile("/proc/self/status")))
}
