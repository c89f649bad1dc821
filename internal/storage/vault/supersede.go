package vault

import (
	"errors"
	"slices"
)

// replacesMax bounds AtKafka.Replaces. The ledger needs an id there only until it has noticed the purge.
const replacesMax = 8

// Supersede purges those of some entries that have not been replayed, and whose batches are all in the entry id.
// Calls for one partition must not overlap.
func (v *Vault) Supersede(id string, earlier []Entry) error {
	if len(earlier) == 0 {
		return nil
	}
	whole, err := v.Show(id)
	if err != nil {
		return err
	}
	contained, err := v.containedIn(&whole, func(e Entry) bool {
		return slices.ContainsFunc(earlier, func(other Entry) bool { return other.ID == e.ID })
	})
	if err != nil {
		return err
	}
	return v.replace(&whole, contained)
}

// replace purges entries that another one contains. It first notes their ids there, so that they do not count as lost.
func (v *Vault) replace(whole *Entry, contained []Entry) error {
	if len(contained) > 0 && whole.AtKafka != nil {
		at := *whole.AtKafka
		at.Replaces = nil
		for _, e := range contained {
			at.Replaces = append(at.Replaces, e.ID)
		}
		var older []string
		for _, e := range append(slices.Clip(contained), *whole) {
			if e.AtKafka != nil {
				older = append(older, e.AtKafka.Replaces...)
			}
		}
		at.Replaces = append(at.Replaces, older[:min(len(older), replacesMax)]...)
		if err := v.NoteAtKafka(whole.ID, at); err != nil {
			return err
		}
	}
	for _, e := range contained {
		if err := v.Purge(e.ID); err != nil && !errors.Is(err, ErrNoEntry) {
			return err
		}
	}
	return nil
}
