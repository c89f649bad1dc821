package quota

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
)

func imageWith(entities []meta.Entity) *meta.Image {
	var kvs []meta.KV
	for i, e := range entities {
		record := meta.EntityConfigRecord{Configs: map[string]string{Produce: strconv.Itoa(len(entities) - i)}}
		kvs = append(kvs, meta.KV{Key: meta.KeysOf("c").EntityConfig(e), Value: record.Encode()})
	}
	image, _ := meta.Load("c", kvs, 1)
	return image
}

func TestPrecedenceAndSharing(t *testing.T) {
	u, c, d := meta.Named("CN=a/b."), meta.Named("*"), meta.DefaultEntity
	levels := []meta.Entity{{User: u, Client: c}, {User: u, Client: d}, {User: u}, {User: d, Client: c}, {User: d, Client: d}, {User: d}, {Client: c}, {Client: d}}
	for i, e := range levels {
		image := imageWith(levels[i:])
		own := Find(image, Produce, "User:CN=a/b.", "*")
		if own.Rate != float64(len(levels)-i) || Find(image, Fetch, "User:CN=a/b.", "*").Rate != 0 {
			t.Errorf("%v: rate %v", e, own.Rate)
		}
		acrossUsers, acrossClients := own == Find(image, Produce, "User:other", "*"), own == Find(image, Produce, "User:CN=a/b.", "other")
		if acrossUsers != (e.User == "") || acrossClients != (e.Client == "") {
			t.Errorf("%v: shared across users %v, across client ids %v", e, acrossUsers, acrossClients)
		}
	}
}

func TestAClientThatPausesGetsItsRate(t *testing.T) {
	var u Usage
	limit, start := Limit{1000, account{key: Produce}}, time.Unix(1000, 0)
	now := start
	for range 200 {
		now = now.Add(u.Charge(limit, 500, now))
	}
	if took := now.Sub(start); took != 100*time.Second-burst {
		t.Errorf("100,000 bytes took %v", took)
	}
	if pause := u.Charge(limit, 11_000, now.Add(time.Hour)); pause != time.Second {
		t.Errorf("after an idle hour: %v", pause)
	}
	if pause := u.Charge(Limit{1, account{key: Request}}, math.MaxInt64, now); pause != time.Second {
		t.Errorf("request quota: %v", pause)
	}
}

func TestAccountsAreBounded(t *testing.T) {
	var u Usage
	now, long := time.Unix(1000, 0), strings.Repeat("x", 32000)
	for i := range 1500 {
		u.Charge(Limit{1, account{client: meta.Named(fmt.Sprint(i, long))}}, 1, now)
	}
	if len(u.buckets) > 1100 {
		t.Errorf("%d accounts", len(u.buckets))
	}
	if u.Charge(Limit{1, account{client: "new"}}, 1, now.Add(time.Hour)); len(u.buckets) != 1 {
		t.Errorf("%d accounts after an idle hour", len(u.buckets))
	}
}

func TestInvalidQuotas(t *testing.T) {
	for _, value := range []float64{0, -1, 1.5, math.NaN(), math.Inf(1)} {
		if _, err := Format(Produce, value); err == nil {
			t.Errorf("%v is accepted", value)
		}
	}
}
