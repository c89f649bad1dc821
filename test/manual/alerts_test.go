package manual

import (
	"fmt"
	"slices"
	"testing"

	"tidemark/internal/config"
)

func TestRecoveryPointAlertUsesTheDefaultRPO(t *testing.T) {
	got := captures(`tidemark_mirror_loss_seconds >= 0.*\) > (\d+)\n`, read(t, "deploy/prometheus/alerts.yml"))
	if want := fmt.Sprint(config.Default().Mirror.RPOMs / 1000); !slices.Equal(got, []string{want}) {
		t.Errorf("the alert's threshold is %v seconds, and mirror.rpo.ms is %s", got, want)
	}
}
