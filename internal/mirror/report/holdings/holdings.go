// Package holdings finds what a node has outside its replicas, and no node that stays has too: set-aside copies,
// vault entries and history. A reassignment moves none of these.
package holdings

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/setaside"
	"tidemark/internal/storage/vault"
)

var opList = peer.Operation[peer.None, inventory]{Name: "holdings", Timeout: peer.OperationTimeout}

// The kinds of an Item.
const (
	SetAside = "set-aside"
	Vault    = "vault"
	History  = "history"
)

// Item is something that would be lost with a node.
type Item struct {
	Kind   string `json:"kind"`
	Mirror string `json:"mirror,omitempty"`
	// Name is a set-aside topic or a vault entry's id. It is empty for a mirror's history.
	Name string `json:"name,omitempty"`
	// Records counts offsets, and is 0 for history.
	Records int64 `json:"records,omitempty"`
	// Until is when the item expires, or 0 if it never does.
	Until types.Millis `json:"until,omitempty"`
}

// Deps are what a Service needs of its node. History and Vault may be nil.
type Deps struct {
	Config  *config.Broker
	Image   func() *meta.Image
	Now     func() types.Millis
	Peers   *peer.Router
	History *history.Store
	Vault   interface{ List() ([]vault.Entry, error) }
}

// Service compares the nodes' holdings.
type Service struct{ Deps }

// New registers the service's operation.
func New(d Deps) *Service {
	s := &Service{d}
	opList.Handle(d.Peers, func(context.Context, peer.Header, peer.None) (inventory, error) { return s.inventory() })
	return s
}

// ErrNotRunning is matched if a node cannot be asked because it is not registered.
var ErrNotRunning = errors.New("it is not running")

// OnlyOn lists what a node has and no other running node, except decommissioned ones, has too.
func (s *Service) OnlyOn(ctx context.Context, id types.BrokerID) ([]Item, error) {
	image := s.Image()
	if _, running := image.Broker(id); !running {
		return nil, ErrNotRunning
	}
	own, err := opList.AskOne(ctx, s.Peers, id, "", peer.None{})
	if err != nil {
		return nil, err
	}
	var staying []types.BrokerID
	for b := range image.Brokers() {
		if n, known := image.Node(b.ID); b.ID != id && !(known && n.Record.Decommissioned) {
			staying = append(staying, b.ID)
		}
	}
	others, _ := opList.Ask(ctx, s.Peers, staying, "", peer.None{}) // a node that does not respond counts as having nothing
	return own.without(others, s.Now()), nil
}

// inventory is what one node has.
type inventory struct {
	Parts     []part  `json:"parts"`
	Histories []reach `json:"histories"`
}

// part is one partition of a set-aside copy, or a vault entry. Key is the same on all nodes that have its records.
type part struct {
	Item
	Key string `json:"key"`
}

// reach says from when on a node has a mirror's history.
type reach struct {
	Mirror string       `json:"mirror"`
	Window types.Millis `json:"window"`
	// From is by partition. The key "" is for groups and ACLs.
	From map[string]types.Millis `json:"from"`
}

func (s *Service) inventory() (inv inventory, err error) {
	if inv.Parts, err = s.vaultParts(); err != nil || s.History == nil {
		return inv, err
	}
	store := setaside.New(s.History.Disks())
	for m := range s.Image().Mirrors() {
		copies, err := store.List(m.ID, setaside.Filter{}, math.MaxInt)
		if err != nil {
			return inv, err
		}
		for _, c := range copies {
			inv.Parts = append(inv.Parts, s.copyParts(m.Record, c)...)
		}
		report := s.History.Report(m.ID)
		if report.From == 0 {
			continue
		}
		window := mirrorconfig.HistoryWindow(s.Config.Mirror, m.Record).Longest()
		r := reach{Mirror: m.ID, Window: window, From: map[string]types.Millis{"": report.From}}
		for _, replica := range report.Replicas {
			name := replica.String()
			if from, seen := r.From[name]; !seen || replica.From < from {
				r.From[name] = replica.From
			}
		}
		inv.Histories = append(inv.Histories, r)
	}
	return inv, nil
}

func (s *Service) vaultParts() (parts []part, err error) {
	if s.Vault == nil {
		return nil, nil
	}
	entries, err := s.Vault.List()
	for _, e := range entries {
		p := part{Item: Item{Kind: Vault, Name: e.ID, Records: e.Records}}
		p.Key = fmt.Sprint(e.TopicID, e.Partition, e.From, e.To, e.Bytes, e.Epochs)
		if e.Damaged != "" {
			p.Key = fmt.Sprint(s.Config.NodeID, e.ID)
		}
		if age := s.Config.Vault.MaxAgeMs; age >= 0 && e.CanExpire() && e.Damaged == "" {
			p.Until = e.At + age
		}
		parts = append(parts, p)
	}
	return parts, err
}

func (s *Service) copyParts(rec *meta.MirrorRecord, c setaside.Copy) (parts []part) {
	item := Item{Kind: SetAside, Mirror: rec.Name, Name: c.Name}
	settings, _ := mirrorconfig.SettingsOf(s.Config.Mirror, rec.Settings) // the node's, if they are invalid
	if retention := mirrorconfig.KeptRetention(rec, settings); retention >= 0 && rec.Want == meta.WantRunning {
		item.Until = c.DeletedAt + retention
	}
	for _, r := range c.Replicas {
		item.Records = int64(r.End - r.Start)
		parts = append(parts, part{Item: item, Key: fmt.Sprint(rec.Name, c.Key(), r.Partition, r.End)})
	}
	return parts
}

func (inv inventory) without(others []inventory, now types.Millis) (items []Item) {
	elsewhere := map[string]bool{}
	for _, o := range others {
		for _, p := range o.Parts {
			elsewhere[p.Key] = true
		}
	}
	for _, p := range inv.Parts {
		if elsewhere[p.Key] || p.Records == 0 && p.Kind == SetAside {
			continue
		}
		if n := len(items) - 1; n >= 0 && items[n].isSame(p.Item) {
			items[n].Records += p.Records
		} else {
			items = append(items, p.Item)
		}
	}
	for _, r := range inv.Histories {
		if until := r.neededUntil(others, now); until > now {
			items = append(items, Item{Kind: History, Mirror: r.Mirror, Until: until})
		}
	}
	return items
}

func (i Item) isSame(other Item) bool {
	other.Records = i.Records
	return i == other
}

// reachSlack allows for the moments at which the nodes began to record, and were asked.
const reachSlack types.Millis = 10_000

// neededUntil returns when the other nodes' history will reach as far back as this one, or 0 if it does.
func (r reach) neededUntil(others []inventory, now types.Millis) (until types.Millis) {
	var same []reach
	for _, o := range others {
		if i := slices.IndexFunc(o.Histories, func(h reach) bool { return h.Mirror == r.Mirror }); i >= 0 {
			same = append(same, o.Histories[i])
		}
	}
	for name, from := range r.From {
		earliest := now
		for _, o := range same {
			if theirs, has := o.From[name]; has {
				earliest = min(earliest, theirs)
			}
		}
		if earliest > from+reachSlack {
			until = max(until, earliest+r.Window)
		}
	}
	return until
}
