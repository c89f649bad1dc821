package mirrorcmd

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
)

func TestTheAdvisedReplayHasTheReturnsFiles(t *testing.T) {
	t.Setenv("TIDEMARK_API", "")
	t.Setenv("TIDEMARK_TOKEN_FILE", "")
	t.Setenv("TIDEMARK_CA_FILE", "/etc/ca.pem")
	var c mirrorReturnCmd
	c.API, c.TokenFile, c.CAFile, c.AdminConfig = "https://west:9644", "/etc/token", "/etc/ca.pem", "/my files/kafka.properties"
	st := &status.ReturnStatus{Mirror: "dr", Bootstrap: []string{"kafka:9092"}, Secured: true}
	command := situation.NewReview(st, status.Review{Entries: []status.ReviewEntry{{Reason: returnapi.WaitsUndelivered}}}, nil).Write
	const want = "tidemark vault replay --return dr --bootstrap kafka:9092 --command-config '/my files/kafka.properties' " +
		"--api https://west:9644 --token-file /etc/token"
	if got := c.runnable(command); got != want {
		t.Errorf("got %s", got)
	}
}

func TestOnlyAReturnThatMovesClientsFailsForThem(t *testing.T) {
	for _, c := range []struct {
		status status.ReturnStatus
		fails  bool
	}{
		{status.ReturnStatus{MovedClients: true}, false},
		{status.ReturnStatus{MovedClients: true, Stranded: []string{"app"}}, true},
		{status.ReturnStatus{MovedClients: true, RouteError: "exit status 1"}, true},
		{status.ReturnStatus{Stranded: []string{"app"}}, false},
	} {
		if err := leftBehind(&c.status); (err != nil) != c.fails {
			t.Errorf("%+v: %v", c.status, err)
		}
	}
}

func TestOnlyAReturnThatHasCutOverFailsForAnExpiredTail(t *testing.T) {
	lost := []note.Note{findings.Expired.Says("Kafka has deleted 3 unmirrored records")}
	for phase, fails := range map[meta.ReturnPhase]bool{meta.ReturnVerifying: false, meta.ReturnAborted: false, meta.ReturnDone: true} {
		st := status.ReturnStatus{Phase: phase, CopyOnly: phase == meta.ReturnVerifying, Findings: lost}
		if err := leftBehind(&st); (err != nil) != fails {
			t.Errorf("%s: %v", phase, err)
		}
	}
}

func TestAGuestsPrintedCommandHasItsLoginAtTheStandby(t *testing.T) {
	var c mirrorReturnCmd
	c.Name, c.BrokerConfig, c.standbyBootstrap, c.standbyConfig = "dr", "server.properties", "west:9093", "west.properties"
	const want = "tidemark mirror return dr --broker-config server.properties --bootstrap west:9093 --command-config west.properties"
	if got := c.options().String(); got != want {
		t.Errorf("got %s", got)
	}
}

func TestAGuestThatIsAskedToChangeOffsetsPrintsTheCommandsThatWork(t *testing.T) {
	var c mirrorReturnCmd
	c.Name, c.BrokerConfig, c.Append, c.Rebuild, c.Plan = "dr", "server.properties", []string{"a"}, []string{"b"}, "old"
	_, err := c.request()
	for _, want := range []string{
		"mirror return dr --rebuild b --broker-config server.properties --dry-run", "mirror return dr --append a --rebuild b --dry-run",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
