package tokafka

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
)

// throttled copies ten of the records that writeLarge makes in a second.
var throttled = map[string]string{"mirror.throttle.bytes.per.second": "100000"}

func (p *partial) writeLarge(records int) {
	for range records {
		p.kafka[0].produce("pay", strings.Repeat("x", 10_000))
	}
}

func lossLines(notes []note.Note) (texts []string) {
	for _, n := range notes {
		if n.Severity == note.Loss {
			texts = append(texts, n.Text)
		}
	}
	return texts
}

// previewedLoss returns the LOSS lines of a failover's preview.
func (p *partial) previewedLoss() string {
	return strings.Join(lossLines(briefing.FailoverPlan(screenOf(p.here))), " ")
}

func TestThePreviewSaysHowLongAWaitWouldCloseTheLag(t *testing.T) {
	inPartialOutage(t, throttled, func(t *testing.T, p *partial) {
		losses["frozen"](p, lostBroker)
		time.Sleep(20 * time.Second)
		p.writeLarge(400)
		time.Sleep(2 * time.Second)
		wantWords(t, p.previewedLoss(), "In the partition that cannot be copied", "Look again in a few seconds")
		time.Sleep(3 * time.Second)
		text := p.previewedLoss()
		found := regexp.MustCompile(`a wait of about (\d+) s would close the lag`).FindStringSubmatch(text)
		if found == nil {
			t.Fatal(text)
		}
		promised, _ := strconv.ParseFloat(found[1], 64)
		began := time.Now()
		await(t, "the lag is closed", func() bool { return screenOf(p.here).Loss.Records == 0 })
		if took := time.Since(began).Seconds(); took < promised*0.75 || took > promised*1.25 {
			t.Errorf("it took %.0f s: %s", took, text)
		}
		wantWords(t, p.previewedLoss(), "In the other 2 partitions, a failover loses nothing")
	})
}

func TestThePreviewPromisesNothingForALagThatGrows(t *testing.T) {
	inPartialOutage(t, throttled, func(t *testing.T, p *partial) {
		var text string
		for range 20 {
			p.writeLarge(20)
			time.Sleep(time.Second)
			text = p.previewedLoss()
		}
		wantWords(t, text, "has not shrunk", "only if the producers stop")
	})
}

func TestAFailoverThatCopiesEverythingReportsNoLoss(t *testing.T) {
	inPartialOutage(t, nil, func(t *testing.T, p *partial) {
		time.Sleep(10 * time.Second)
		p.kafka[0].produce("pay", "a")
		if text := p.previewedLoss(); text != "" {
			t.Errorf("the preview says: %s", text)
		}
		st, err := p.here.Mirrors().Failover(t.Context(), mirror, nil)
		check(t, err)
		if result := briefing.Promotion(st, false); len(lossLines(result)) > 0 {
			t.Errorf("the result says: %v", result)
		}
	})
}

func TestTheResultDatesTheLostPartitionsApart(t *testing.T) {
	for _, outage := range []time.Duration{0, time.Minute} {
		t.Run(fmt.Sprint(outage), func(t *testing.T) {
			inPartialOutage(t, nil, func(t *testing.T, p *partial) {
				time.Sleep(10 * time.Second)
				losses["frozen"](p, lostBroker)
				time.Sleep(outage)
				st, err := p.here.Mirrors().Failover(t.Context(), mirror, nil)
				check(t, err)
				audit := st.Partitions[slices.IndexFunc(st.Partitions, func(p status.PartitionStatus) bool { return p.Topic == "audit" })]
				text := strings.Join(lossLines(briefing.Promotion(st, false)), " ")
				wantWords(t, text, "may be missing")
				if outage == 0 {
					return
				}
				lastSeen := "after " + status.UTC(audit.Loss.SeenAt)
				wantWords(t, text, "1 partition", lastSeen, "The other 2 partitions have all")
				wantWords(t, awaitScreen(p.here, status.SituationSourceBack, "partly down").Risk, lastSeen)
			})
		})
	}
}
