package failback

import (
	"context"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/revocation"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/preview"
	"tidemark/internal/mirror/status"
)

// handOverRights treats the old primary's ACLs, quotas, group configs and credentials as if they had come from the source.
// The syncs then change or remove those that were changed there while it was the only primary.
func (svc *Service) handOverRights(ctx context.Context, p *status.Preview, r status.PreviewRequest) error {
	image := svc.env.Node.Image()
	e, exists := image.Mirror(p.Mirror)
	if !exists || e.Record.Want == meta.WantPaused || !preview.IsOfFormerPrimary(p, r) { // the start rejects a paused mirror
		return nil
	}
	endsPrimary := preview.EndsPrimary(image, e.Record, r.Topics)
	err := svc.env.Update(ctx, p.Mirror, func(rec *meta.MirrorRecord) error {
		if image.FeatureLevel(meta.FeatureMetadata) >= meta.LevelLatest {
			rec.TookRights = endsPrimary || rec.TookRights && rec.Want == meta.WantRunning
		}
		rec.FailedBack = true // first, so that the syncs remove nothing while the failback can be abandoned
		return nil
	})
	if err != nil {
		return err
	}
	if !endsPrimary {
		taken := topicsOf(p)
		return svc.handOverAccess(ctx, e.Record, true, func(b acl.Binding) bool {
			return b.Resource == acl.Topic && b.Pattern == acl.Literal && slices.Contains(taken, b.Name)
		})
	}
	// A standby may have got rights of its own since an earlier failback.
	isRepeated := e.Record.FailedBack && e.Record.Want != meta.WantStopped && hasTakenAny(image, p.Mirror)
	if err := svc.handOverAccess(ctx, e.Record, isRepeated, func(acl.Binding) bool { return true }); err != nil {
		return err
	}
	if isRepeated {
		return nil
	}
	return svc.handOverCredentials(ctx, p.Mirror, p.SourceClusterID)
}

// shortenStay takes a failback's topics out of those that a partial return has left here. The stay ends with the last, so
// that the next failover does not inherit its changes.
func (svc *Service) shortenStay(ctx context.Context, p *status.Preview) error {
	taken := map[string]bool{}
	for _, pp := range p.Partitions {
		taken[pp.Topic] = true
	}
	return svc.env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		e, exists := image.Mirror(p.Mirror)
		if !exists || e.Record.Stay == nil {
			return nil, nil
		}
		rec, stay := *e.Record, *e.Record.Stay
		stay.Remaining = slices.DeleteFunc(slices.Clone(stay.Remaining), func(id types.TopicID) bool {
			t, exists := image.Topic(id)
			first, _ := image.Partition(id, 0)
			return !exists || taken[t.Record.Name] || hasFailedBack(first)
		})
		switch len(stay.Remaining) {
		case len(rec.Stay.Remaining):
			return nil, nil
		case 0:
			rec.Stay = control.StayAfterReturn(&rec, nil)
		default:
			rec.Stay = &stay
		}
		return control.UpdateMirror(image, rec, svc.env.Node.Me())
	})
}

// hasFailedBack reports whether an earlier failback has taken a partition. One that it has only fenced can become writable again.
func hasFailedBack(rec *meta.PartitionRecord) bool {
	return rec != nil && rec.IsMirror() && rec.Mirror.State != meta.MirrorStarting
}

func hasTakenAny(image *meta.Image, mirror string) bool {
	for p := range image.Partitions() {
		if hasFailedBack(p.Record) && p.Record.Mirror.Name == mirror {
			return true
		}
	}
	return false
}

// handOverAccess hands over what the mirror's filters and selects cover. onlyGrants leaves alone what lets nobody in.
func (svc *Service) handOverAccess(
	ctx context.Context, rec *meta.MirrorRecord, onlyGrants bool, selects func(acl.Binding) bool,
) error {
	s, err := mirrorconfig.SettingsOf(svc.env.Config.Mirror, rec.Settings)
	if err != nil {
		return err
	}
	f, err := mirrorconfig.NewACLFilter(s.ACLInclude, s.ACLExclude)
	if err != nil {
		return err
	}
	names, err := mirrorconfig.NewFilter(rec)
	if err != nil {
		return err
	}
	return svc.env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		var acls []acl.Binding
		for e := range image.ACLs().All() {
			if b := e.Record.Binding(); (b.Permission == acl.Allow || !onlyGrants) && f.Copies(b) && selects(b) {
				acls = append(acls, b)
			}
		}
		var entities []meta.Entity
		for e := range image.EntityConfigs() {
			if !onlyGrants && (e.ID.Group == "" || names.Group(e.ID.Group) && isMirrored(e.Record.Configs)) {
				entities = append(entities, e.ID)
			}
		}
		return control.HandOver(image, rec.Name, acls, entities, svc.env.Node.Me(), svc.env.Node.Limits()), nil
	})
}

// isMirrored reports whether a mirror copies all of a group's configs. It would remove any others.
func isMirrored(configs map[string]string) bool {
	for key := range configs {
		if !slices.Contains(config.MirroredGroupKeys(), key) {
			return false
		}
	}
	return true
}

// handOverCredentials leaves the nodes' own user alone.
func (svc *Service) handOverCredentials(ctx context.Context, mirror, clusterID string) error {
	return svc.env.CommitAll(ctx, func(image *meta.Image) (plans []meta.Plan, err error) {
		var set []meta.ScramRecord
		for e := range image.Scrams() {
			if rec := *e.Record; control.IsUnfollowed(image, rec.Mirror, mirror) && !svc.env.Config.AuthenticatesAs(rec.User) {
				rec.Mirror, rec.Origin = "", revocation.OwnSalt(clusterID, &rec)
				set = append(set, rec)
			}
		}
		for chunk := range slices.Chunk(set, control.CredentialsPerPlan) {
			plan, err := control.ChangeCredentials(image, control.CredentialChange{Set: chunk}, svc.env.Node.Me())
			if err != nil {
				return nil, err
			}
			plans = append(plans, plan)
		}
		return plans, nil
	})
}
