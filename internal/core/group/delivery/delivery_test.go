package delivery

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

var defaults = Settings{LockDuration: 1000, DeliveryLimit: 5, MaxLocks: 100}

// tens is a log of batches of ten records.
func tens(n int) (log []Batch) {
	for i := range types.Offset(n) {
		log = append(log, Batch{First: 10 * i, Last: 10*i + 9})
	}
	return log
}

// fetch reads the log where the partition says, as a broker does.
func fetch(p *Partition, now types.Millis, s Settings, r Request, log []Batch) []Range {
	p.Expire(now, s)
	from, ok := p.Next(s)
	i := slices.IndexFunc(log, func(b Batch) bool { return b.Last >= from })
	if !ok || i < 0 {
		return nil
	}
	return p.Acquire(now, s, r, from, log[i:])
}

func ack(first, last types.Offset, kinds ...int8) []Acknowledgement {
	return []Acknowledgement{{First: first, Last: last, Types: kinds}}
}

func expect(t *testing.T, got any, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Fatalf("got %v, want %s", got, want)
	}
}

func TestBatchesAreAcquiredWholeUnlessTheLimitIsStrict(t *testing.T) {
	p, log := Load(3, ""), tens(20)
	expect(t, fetch(p, 0, defaults, Request{Member: "a", MaxRecords: 12}, log), "[{3 19 1}]")
	expect(t, fetch(p, 0, defaults, Request{Member: "b", MaxRecords: 12, Strict: true}, log), "[{20 31 1}]")
	expect(t, fetch(p, 0, defaults, Request{Member: "c", MaxRecords: 500}, log), "[{32 109 1}]")
	expect(t, fetch(p, 0, defaults, Request{Member: "c", MaxRecords: 500}, log), "[]")
	expect(t, p.Acknowledge(0, defaults, "a", ack(3, 19, Accept)), errcode.None.String())
	expect(t, fetch(p, 0, defaults, Request{Member: "c", MaxRecords: 500}, log), "[{110 119 1}]")
}

func TestARangeEndsAtTheBatchThatFillsIt(t *testing.T) {
	request := Request{Member: "a", MaxRecords: 30, RangeSize: 15}
	expect(t, fetch(&Partition{}, 0, defaults, request, tens(3)), "[{0 19 1} {20 29 1}]")
	request.Strict = true
	expect(t, fetch(&Partition{}, 0, defaults, request, tens(3)), "[{0 29 1}]")
}

func TestAHugeBatchIsAcquiredInParts(t *testing.T) {
	got := fetch(Load(0, ""), 0, defaults, Request{Member: "a", MaxRecords: 1}, []Batch{{First: 0, Last: 1 << 30}})
	expect(t, got, "[{0 65535 1}]")
}

func TestAcknowledgementsApplyTogetherOrNotAtAll(t *testing.T) {
	p, log := Load(0, ""), tens(2)
	fetch(p, 0, defaults, Request{Member: "a", MaxRecords: 1}, log)
	fetch(p, 0, defaults, Request{Member: "b", MaxRecords: 1}, log)
	for _, acks := range [][]Acknowledgement{ack(5, 10, Accept), ack(20, 20, Accept), ack(0, math.MaxInt64, Accept), ack(10, 10, Gap)} {
		if code := p.Acknowledge(0, defaults, "a", acks); code != errcode.InvalidRecordState || p.Version() != 0 {
			t.Fatalf("%v: code %v, version %d", acks, code, p.Version())
		}
	}
	p.Acknowledge(0, defaults, "a", ack(0, 4, Accept, Reject, Release, Gap, Release))
	expect(t, p.Start(), "2")
	expect(t, fetch(p, 0, defaults, Request{Member: "b", MaxRecords: 9}, log), "[{2 2 2} {4 4 2}]")
}

func TestLocksExpireUnlessRenewed(t *testing.T) {
	p, log := Load(0, ""), tens(1)
	fetch(p, 0, defaults, Request{Member: "a", MaxRecords: 10}, log)
	p.Acknowledge(900, defaults, "a", ack(0, 4, Renew))
	expect(t, fetch(p, 999, defaults, Request{Member: "b", MaxRecords: 10}, log), "[]")
	expect(t, fetch(p, 1000, defaults, Request{Member: "b", MaxRecords: 10}, log), "[{5 9 2}]")
	expect(t, p.Acknowledge(1000, defaults, "a", ack(5, 5, Accept)), errcode.InvalidRecordState.String())
	at, _ := p.Deadline()
	expect(t, at, "1900")
}

func TestARecordThatCrashesConsumersIsArchivedAlone(t *testing.T) {
	const poison = 6
	p, log, accepted, deliveries := Load(0, ""), tens(1), 0, 0
	for p.Start() < 10 {
		r := fetch(p, 0, defaults, Request{Member: "a", MaxRecords: 10}, log)[0]
		if r.First <= poison && poison <= r.Last {
			deliveries++
			p.Release("a", defaults)
			continue
		}
		p.Acknowledge(0, defaults, "a", ack(r.First, r.Last, Accept))
		accepted += int(r.Last - r.First + 1)
	}
	expect(t, []int{accepted, deliveries}, "[9 5]")
}

func TestMarkersGapsAndTheLogStartAdvanceTheStartOffset(t *testing.T) {
	p, log := Load(0, ""), []Batch{{First: 5000, Last: 5000, Skip: true}, {First: 5001, Last: 5002}, {First: 5003, Last: 5003, Skip: true}}
	expect(t, fetch(p, 0, defaults, Request{Member: "a", MaxRecords: 1}, log), "[{5001 5002 1}]")
	expect(t, p.Start(), "5001")
	p.AdvanceTo(5003)
	expect(t, p.Start(), "5004")
	expect(t, p.Acknowledge(0, defaults, "a", ack(5001, 5002, Accept)), errcode.None.String())
}

func TestTruncationDeliversReusedOffsets(t *testing.T) {
	p, log := Load(0, ""), tens(3)
	fetch(p, 0, defaults, Request{Member: "a", MaxRecords: 30}, log)
	p.Acknowledge(0, defaults, "a", ack(0, 29, Accept))
	p.TruncateTo(20)
	expect(t, fetch(p, 0, defaults, Request{Member: "a", MaxRecords: 30}, log), "[{20 29 1}]")
}

func TestMalformedAcknowledgements(t *testing.T) {
	for _, acks := range [][]Acknowledgement{
		ack(1, 0, Accept), ack(-1, 0, Accept), ack(0, 0), ack(0, 2, Accept, Accept), ack(0, 0, 5), ack(0, 0, -1), ack(0, 0, Renew),
		append(ack(0, 1, Accept), ack(1, 2, Accept)...),
	} {
		if WellFormed(acks, false) {
			t.Errorf("%v was accepted", acks)
		}
	}
	if !WellFormed(append(ack(0, 1, Renew, Gap), ack(2, 9, Accept)...), true) {
		t.Error("valid acknowledgements were rejected")
	}
}

func TestStoredForm(t *testing.T) {
	p, log := Load(0, ""), tens(3)
	fetch(p, 0, defaults, Request{Member: "a", MaxRecords: 30}, log)
	p.Acknowledge(0, defaults, "a", append(ack(2, 4, Accept), ack(5, 5, Release)...))
	expect(t, []byte(p.Encode()), "[2 1 3 0 1 2]")
	end, done := Summarize(0, p.Encode()+"\xff")
	expect(t, []int64{int64(end), done}, "[6 3]")
	expect(t, fetch(Load(0, p.Encode()), 0, defaults, Request{Member: "b", MaxRecords: 1}, log), "[{0 1 1} {5 5 2} {6 9 1}]")
}

// record is one offset in the model of TestAgainstAModel.
type record struct {
	done   bool
	count  int16
	member string
	until  types.Millis
}

func (r *record) release() { r.member, r.done = "", r.count >= defaults.DeliveryLimit }

// Whatever members do, a record has one holder, its count rises by one, and it is delivered until it is finished.
func TestAgainstAModel(t *testing.T) {
	for seed := range uint64(300) {
		dice := rand.New(rand.NewPCG(seed, 0))
		log, model := randomLog(dice)
		p := Load(0, "")
		for now := types.Millis(0); p.Start() < types.Offset(len(model)); now += types.Millis(dice.IntN(200)) {
			if now > 1e6 {
				t.Fatalf("seed %d: stuck at %d", seed, p.Start())
			}
			member, start, stored, version := fmt.Sprint(dice.IntN(3)), p.Start(), p.Encode(), p.Version()
			for i := range model {
				if model[i].member != "" && model[i].until <= now {
					model[i].release()
				}
			}
			for _, r := range fetch(p, now, defaults, Request{Member: member, MaxRecords: 1 + dice.IntN(40), Strict: dice.IntN(2) == 0}, log) {
				for o := r.First; o <= r.Last; o++ {
					if m := model[o]; m.done || m.member != "" || m.count+1 != r.DeliveryCount {
						t.Fatalf("seed %d: offset %d is %+v and was acquired as %+v", seed, o, m, r)
					}
					model[o] = record{count: r.DeliveryCount, member: member, until: now + defaults.LockDuration}
				}
			}
			if code := p.Acknowledge(now, defaults, member, acknowledgeSome(dice, model, member)); code != errcode.None {
				t.Fatalf("seed %d: %v", seed, code)
			}
			if open := slices.IndexFunc(model, func(r record) bool { return !r.done }); open >= 0 && p.Start() > types.Offset(open) {
				t.Fatalf("seed %d: the start offset %d has passed %d", seed, p.Start(), open)
			}
			if p.Version() == version && (p.Start() != start || p.Encode() != stored) {
				t.Fatalf("seed %d: the state changed but its version did not", seed)
			}
			if dice.IntN(20) == 0 {
				p = Load(p.Start(), p.Encode())
				forgetAcquisitions(model)
			}
		}
	}
}

func randomLog(dice *rand.Rand) (log []Batch, model []record) {
	for i := range 40 {
		b := Batch{First: types.Offset(len(model)), Skip: dice.IntN(6) == 0}
		compacted := i < 39 && dice.IntN(6) == 0
		model = append(model, slices.Repeat([]record{{done: b.Skip || compacted}}, 1+dice.IntN(15))...)
		if b.Last = types.Offset(len(model) - 1); !compacted {
			log = append(log, b)
		}
	}
	return log, model
}

func acknowledgeSome(dice *rand.Rand, model []record, member string) (acks []Acknowledgement) {
	for i := range model {
		if model[i].member != member || dice.IntN(4) == 0 {
			continue
		}
		kind := []int8{Accept, Release, Release, Reject}[dice.IntN(4)]
		if model[i].release(); kind != Release {
			model[i].done = true
		}
		if n := len(acks) - 1; n >= 0 && acks[n].Last+1 == types.Offset(i) {
			acks[n].Last, acks[n].Types = types.Offset(i), append(acks[n].Types, kind)
		} else {
			acks = append(acks, ack(types.Offset(i), types.Offset(i), kind)...)
		}
	}
	return acks
}

func forgetAcquisitions(model []record) {
	for i := range model {
		if model[i].member != "" {
			model[i] = record{count: model[i].count - 1}
		}
	}
}
