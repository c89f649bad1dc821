package tokafka

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/follow/expiry"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/following"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/planning"
)

// FindingFollower is the code of the step that lets a follower take over after a promotion.
const FindingFollower = "follower"

// amendmentWait is how long a promotion waits for a follower that may only be taking a change.
const amendmentWait = 5 * time.Second

func abortFollower(mirror string) string { return "tidemark mirror return " + mirror + " --abort" }

// followerObstacle says why a mirror's follower could not take over now, or returns "".
func (svc *Service) followerObstacle(ctx context.Context, rec *meta.MirrorRecord) string {
	st, err := svc.statusHere(rec.Name)
	if err != nil {
		return err.Error()
	}
	switch st = svc.withProgress(ctx, opStatus, st); {
	case st.Halted != "":
		return "it has halted: " + st.Halted
	case st.Waiting != "":
		return st.Waiting
	case st.Phase != meta.ReturnVerifying:
		return "it is in the phase " + string(st.Phase)
	case !st.CaughtUp:
		return "it is still copying"
	}
	return ""
}

// CheckFollower rejects the promotion of a whole mirror whose follower could not take over.
func (svc *Service) CheckFollower(ctx context.Context, name string, topics []string) error {
	rec, err := svc.mirror(name)
	if err != nil || !rec.Follower.Active() || rec.Want == meta.WantStopped || len(topics) > 0 {
		return nil // the promotion reports an unknown mirror
	}
	why, began := svc.followerObstacle(ctx, rec), clock.Now(ctx)
	for why != "" && clock.Since(ctx, began) < amendmentWait && host.Sleep(ctx, superviseInterval/4) {
		why = svc.followerObstacle(ctx, rec)
	}
	if why == "" {
		return nil
	}
	return fmt.Errorf("mirror %s: its follower cannot take over (%s), and nothing was changed: %w. To make this cluster the "+
		"primary instead, run `%s --force`, and repeat the command", name, why, status.ErrState, abortFollower(name))
}

// FollowerStep returns what is left to do after a promotion, if the mirror has a follower.
func (svc *Service) FollowerStep(name string) []note.Note {
	rec, err := svc.mirror(name)
	if err != nil || !rec.Follower.Active() || rec.Want != meta.WantStopped {
		return nil
	}
	action := "Let the follower at " + strings.Join(rec.Follower.Bootstrap, ",") + " take over."
	if svc.routes.Enabled() {
		action = "Point the balancers' source backends at the follower, and then let it take over."
	}
	command := "tidemark mirror return " + name
	return note.After.Of(FindingFollower).Asks(action, command).For(action + " Run `" + command + "`.")
}

// FollowerItems returns the item of `mirror check` for a mirror's follower.
func (svc *Service) FollowerItems(ctx context.Context, name string) []verdict.Note {
	rec, err := svc.mirror(name)
	if err != nil || !rec.Follower.Active() {
		return nil
	}
	item := verdict.Note{Area: verdict.Follower, Level: verdict.Pass, Detail: "Kafka at " + strings.Join(rec.Follower.Bootstrap, ",")}
	if why := svc.followerObstacle(ctx, rec); why != "" {
		item.Level, item.Fix = verdict.Fail, "tidemark mirror return "+name+" --status"
		item.Detail += " cannot take over: " + phrase.Brief(why)
	} else {
		item.Detail += " follows, and can take over"
	}
	return []verdict.Note{item}
}

// previewFollower is Preview while a mirror has a follower. Without r.Follow, the request is for its cutover.
func (svc *Service) previewFollower(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (status.ReturnPlan, error) {
	if r.Follow {
		return planning.PlanInProgress(rec.WithFollower()), nil
	}
	if err := svc.checkTakeover(ctx, rec, r); err != nil {
		return status.ReturnPlan{}, err
	}
	return svc.plans.PreviewResume(ctx, rec.WithFollower(), r)
}

func (svc *Service) checkTakeover(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) error {
	if rec.Want != meta.WantStopped || len(svc.env.UnpromotedOf(rec.Name, nil)) > 0 {
		return fmt.Errorf("mirror %s has a follower, and its topics are still mirrored: %w; run `tidemark mirror switchover %[1]s`, "+
			"or end the follower with `%[3]s`", rec.Name, status.ErrState, abortFollower(rec.Name))
	}
	if err := planning.CheckResume(rec.WithFollower(), r); err != nil {
		return err
	}
	return svc.plans.CheckOldFenced(ctx, rec.WithFollower(), r)
}

// takeOver makes a follower the return of its promoted mirror. The caller then resumes that, which begins the cutover.
func (svc *Service) takeOver(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) error {
	if r.Plan != rec.Follower.Plan {
		return returning.stale(rec.Name, r.Plan)
	}
	if err := svc.checkTakeover(ctx, rec, r); err != nil {
		return err
	}
	saved := &meta.Return{ClusterID: rec.Follower.ClusterID}
	for _, name := range following.Followable(svc.env.Node.Image(), rec) { // the plan can lack one until its next amendment
		saved.Topics = append(saved.Topics, meta.ReturnTopic{Name: name})
	}
	saved.AfterSwitchover = (&adoption.Promotion{Mirror: rec}).Lossless()
	unreplayed := svc.recovery.Unreplayed(ctx, rec)
	if err := svc.plans.SaveOldTail(ctx, rec, saved); err != nil {
		return err
	}
	return svc.env.Update(ctx, rec.Name, func(now *meta.MirrorRecord) error {
		isSame := now.Follower.Active() && now.Follower.ID == rec.Follower.ID && reflect.DeepEqual(now.Return, rec.Return)
		if !isSame || now.StartID != rec.StartID || now.Want != meta.WantStopped {
			return status.RetriableError{Cause: errors.Join(errors.New("the mirror has changed meanwhile"), status.ErrState)}
		}
		ret := now.Follower.Clone()
		ret.StartedAt, ret.AfterSwitchover, ret.Unreplayed = svc.env.Node.Now(), saved.AfterSwitchover, unreplayed
		ret.Notes, ret.Findings = append(ret.Notes, saved.Notes...), append(ret.Findings, saved.Findings...)
		notePromotions(svc.env.Node.Image(), ret)
		now.Return, now.Follower = ret, nil
		return nil
	})
}

// notePromotions completes a plan that was made before them. A topic is planned again after a long outage, because Kafka
// would count that as age, and could delete records before their groups have read them.
func notePromotions(image *meta.Image, ret *meta.Return) {
	for i := range ret.Topics {
		t := &ret.Topics[i]
		t.PromotedAt, t.FailedOver = localstate.PromotedAt(image, t.ID), localstate.KeyPartitions(image, t.ID)
		for p := range image.PartitionsOf(t.ID) {
			made := p.Record.LastPromotion()
			if made == nil {
				continue
			}
			if p.ID.Number == 0 {
				t.Promotions = len(p.Record.Promotions)
			}
			if outage := expiry.Outage(p.Record); outage.To-outage.From > restorepoint.MaxRewind {
				t.Basis = ""
			}
		}
	}
}
