package failback

import (
	"context"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/revocation"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/preview"
	"tidemark/internal/mirror/status"
)

// handOverRights treats the old primary's grants and credentials as if they had come from the source. The syncs then
// remove those that were revoked there while it was the only primary.
func (svc *Service) handOverRights(ctx context.Context, p *status.Preview, r status.PreviewRequest) error {
	image := svc.env.Node.Image()
	e, exists := image.Mirror(p.Mirror)
	if !exists || !preview.IsOfFormerPrimary(p, r) || !preview.EndsPrimary(image, e.Record, r.Topics) {
		return nil
	}
	if err := svc.handOverGrants(ctx, e.Record); err != nil {
		return err
	}
	isRepeated := e.Record.FailedBack && e.Record.Want != meta.WantStopped // passwords may have been set here since
	if isRepeated || !revocation.IsEnabled(image) {
		return nil
	}
	return svc.handOverCredentials(ctx, p.Mirror, p.SourceClusterID)
}

// handOverGrants leaves denials alone, which let nobody in.
func (svc *Service) handOverGrants(ctx context.Context, rec *meta.MirrorRecord) error {
	s, err := mirrorconfig.SettingsOf(svc.env.Config.Mirror, rec.Settings)
	if err != nil {
		return err
	}
	f, err := mirrorconfig.NewACLFilter(s.ACLInclude, s.ACLExclude)
	if err != nil {
		return err
	}
	return svc.env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		var grants []acl.Binding
		for e := range image.ACLs().All() {
			if b := e.Record.Binding(); b.Permission == acl.Allow && f.Copies(b) {
				grants = append(grants, b)
			}
		}
		return control.HandOver(image, rec.Name, grants, nil, svc.env.Node.Me(), svc.env.Node.Limits()), nil
	})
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
